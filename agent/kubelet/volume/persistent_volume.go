package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/component-helpers/storage/ephemeral"
	volumehelpers "k8s.io/component-helpers/storage/volume"

	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
)

// Claims returns persistent volume claims and persistent volumes.
type Claims interface {
	Claim(ctx context.Context, namespace, name string) (*corev1.PersistentVolumeClaim, error)
	Volume(ctx context.Context, name string) (*corev1.PersistentVolume, error)
}

// ClientClaims returns a Claims that reads from the API server.
func ClientClaims(client kubernetes.Interface) Claims { return clientClaims{client} }

type clientClaims struct{ client kubernetes.Interface }

func (c clientClaims) Claim(ctx context.Context, namespace, name string) (*corev1.PersistentVolumeClaim, error) {
	return c.client.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
}

func (c clientClaims) Volume(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	return c.client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
}

// source returns the Source of a pod's volume, without Dir. It returns nil for a volume that needs no
// driver.
func (m *Manager) source(ctx context.Context, pod *corev1.Pod, v *corev1.Volume) (*Source, error) {
	s := &Source{Pod: pod, Name: v.Name}
	switch {
	case v.PersistentVolumeClaim != nil:
		s.ReadOnly = v.PersistentVolumeClaim.ReadOnly
		return s, m.resolve(ctx, s, v.PersistentVolumeClaim.ClaimName)
	case v.Ephemeral != nil:
		if err := m.resolve(ctx, s, ephemeral.VolumeClaimName(pod, v)); err != nil {
			return s, err
		}
		return s, ephemeral.VolumeIsForPod(pod, s.Claim)
	}
	s.Inline = &v.VolumeSource
	return s, nil
}

// resolve reads a claim and the volume that it is bound to.
func (m *Manager) resolve(ctx context.Context, s *Source, claim string) error {
	namespace := s.Pod.Namespace
	fail := func(err error) error { return fmt.Errorf("error processing PVC %s/%s: %w", namespace, claim, err) }
	var err error
	if s.Claim, err = m.cfg.Claims.Claim(ctx, namespace, claim); err != nil {
		return fail(fmt.Errorf("failed to fetch PVC from API server: %w", err))
	}
	if err := checkClaim(s.Claim); err != nil {
		return fail(err)
	}
	name := s.Claim.Spec.VolumeName
	if s.Volume, err = m.cfg.Claims.Volume(ctx, name); err != nil {
		return fail(fmt.Errorf("failed to fetch PV %s from API server: %w", name, err))
	}
	if err := checkClaimRef(s.Volume, s.Claim); err != nil {
		return fail(err)
	}
	if err := checkMode(s); err != nil {
		return err
	}
	return m.relocate(ctx, s)
}

// relocate replaces the path in a volume of Skiff's own provisioner by where its directory is now.
func (m *Manager) relocate(ctx context.Context, s *Source) error {
	if m.cfg.LocalVolume == nil || !volumeapi.IsLocal(s.Volume) || volumeapi.PathOf(s.Volume) == "" {
		return nil
	}
	if m.checkNodeAffinity(s) != nil {
		return nil // the caller reports it
	}
	if why := s.Volume.Annotations[volumedata.AnnotationUnavailable]; why != "" {
		return fmt.Errorf("PVC %s is %s", s.Claim.Name, why)
	}
	path, err := m.cfg.LocalVolume(s.Claim, s.Volume)
	if err == nil && m.cfg.AdmitLocalVolume != nil {
		err = m.cfg.AdmitLocalVolume(ctx, s.Pod.UID, s.Volume, path)
	}
	if err == nil && m.cfg.CheckLocalVolume != nil && !s.ReadOnly {
		err = m.cfg.CheckLocalVolume(ctx, path, s.Volume.Spec.Capacity.Storage().Value())
	}
	if err != nil {
		return err
	}
	if s.Volume = s.Volume.DeepCopy(); s.Volume.Spec.Local != nil {
		s.Volume.Spec.Local.Path = path
	} else {
		s.Volume.Spec.HostPath.Path = path
	}
	return nil
}

// checkClaim returns an error if pods cannot use the claim. While the claim is protected, a claim that
// is being deleted remains usable for its pods.
func checkClaim(claim *corev1.PersistentVolumeClaim) error {
	switch {
	case claim.DeletionTimestamp != nil && !slices.Contains(claim.Finalizers, "kubernetes.io/pvc-protection"):
		return errors.New("PVC is being deleted")
	case claim.Status.Phase != corev1.ClaimBound && !isBeingBound(claim):
		return errors.New("PVC is not bound")
	case claim.Spec.VolumeName == "":
		return errors.New("PVC has empty pvc.Spec.VolumeName")
	}
	return nil
}

// isBeingBound reports whether only the claim's phase is still missing. The scheduler does not wait for
// it, so that a new pod is often faster.
func isBeingBound(claim *corev1.PersistentVolumeClaim) bool {
	pending := claim.Status.Phase == corev1.ClaimPending || claim.Status.Phase == ""
	return pending && metav1.HasAnnotation(claim.ObjectMeta, volumehelpers.AnnBindCompleted)
}

// checkClaimRef returns an error if the volume belongs to another claim. A user can write any volume's
// name into a claim.
func checkClaimRef(pv *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) error {
	ref := pv.Spec.ClaimRef
	switch {
	case ref == nil:
		return fmt.Errorf("found PV object %s but it has a nil pv.Spec.ClaimRef indicating it is not yet bound to the claim", pv.Name)
	case ref.UID != claim.UID:
		return fmt.Errorf("found PV object %s but its pv.Spec.ClaimRef.UID %s does not point to claim.UID %s", pv.Name, ref.UID, claim.UID)
	}
	return nil
}

// checkMode returns an error if a container uses a block device as a file system or the other way
// round.
func checkMode(s *Source) error {
	for _, containers := range [][]corev1.Container{s.Pod.Spec.InitContainers, s.Pod.Spec.Containers} {
		for i := range containers {
			c := &containers[i]
			switch {
			case s.IsBlock() && slices.ContainsFunc(c.VolumeMounts, func(vm corev1.VolumeMount) bool { return vm.Name == s.Name }):
				return fmt.Errorf("volume %s has volumeMode Block, but is specified in volumeMounts", s.Name)
			case !s.IsBlock() && slices.ContainsFunc(c.VolumeDevices, func(d corev1.VolumeDevice) bool { return d.Name == s.Name }):
				return fmt.Errorf("volume %s has volumeMode Filesystem, but is specified in volumeDevices", s.Name)
			}
		}
	}
	return nil
}
