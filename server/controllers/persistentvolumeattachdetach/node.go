package persistentvolumeattachdetach

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/kube/volumes"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

var everything = labels.Everything()

// state is what is known about the volumes of one node.
type state struct {
	name string
	node *corev1.Node // nil if it was deleted
	// needed are the volumes that pods on the node need, by the names of their attachments.
	needed map[string]*need
	// attachments are those of the node, by name.
	attachments map[string]*storagev1.VolumeAttachment
}

// need is a volume that pods on a node need.
type need struct {
	volume *corev1.PersistentVolume
	pods   []*corev1.Pod
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, name string) (reconcile.Result, error) {
	r.mu.Lock()
	ready := r.attachments != nil
	r.mu.Unlock()
	if !ready {
		return reconcile.Result{}, nil // all nodes follow when it is
	}
	s, err := r.look(name)
	if err != nil {
		return reconcile.Result{}, err
	}
	r.forgetProblems(s)
	var errs []error
	for attachment, n := range s.needed {
		if a := s.attachments[attachment]; a != nil {
			errs = append(errs, r.confirm(ctx, a))
		} else {
			errs = append(errs, r.attach(ctx, s, attachment, n))
		}
	}
	detach, wait := r.toDetach(s)
	if err := r.report(ctx, s, detach); err != nil {
		return reconcile.Result{}, errors.Join(append(errs, err)...)
	}
	for a := range detach {
		errs = append(errs, r.detach(ctx, a))
	}
	return reconcile.Result{RequeueAfter: wait}, errors.Join(errs...)
}

// look collects the node's volumes.
func (r *reconciler) look(name string) (*state, error) {
	s := &state{name: name, needed: map[string]*need{}, attachments: map[string]*storagev1.VolumeAttachment{}}
	var err error
	if s.node, err = r.nodes.Get(name); err != nil && !apierrors.IsNotFound(err) {
		return nil, err
	}
	all, err := r.attachments.List(everything)
	if err != nil {
		return nil, err
	}
	for _, a := range all {
		if a.Spec.NodeName == name && isOurs(a) {
			s.attachments[a.Name] = a
		}
	}
	on, err := pods.OnNode(r.pods, name)
	if err != nil {
		return nil, err
	}
	for _, p := range on {
		if isDone(p) {
			continue
		}
		for claim := range volumes.Claims(p) {
			v, err := r.attachable(p.Namespace, claim)
			if err != nil {
				return nil, err
			}
			if v == nil {
				continue
			}
			driver, handle := volumes.Attachable(v)
			attachment := volumes.AttachmentName(driver, handle, name)
			if s.needed[attachment] == nil {
				s.needed[attachment] = &need{volume: v}
			}
			s.needed[attachment].pods = append(s.needed[attachment].pods, p)
		}
	}
	return s, nil
}

// attachable returns the volume that a claim is bound to, nil if it has none that must be attached.
func (r *reconciler) attachable(namespace, claim string) (*corev1.PersistentVolume, error) {
	c, err := r.claims.PersistentVolumeClaims(namespace).Get(claim)
	if err != nil || c.Spec.VolumeName == "" || c.Status.Phase != corev1.ClaimBound {
		return nil, reconcile.IgnoreNotFound(err)
	}
	v, err := r.volumes.Get(c.Spec.VolumeName)
	if err != nil || v.Spec.ClaimRef == nil || v.Spec.ClaimRef.UID != c.UID {
		return nil, reconcile.IgnoreNotFound(err)
	}
	driver, _ := volumes.Attachable(v)
	if driver == "" {
		return nil, nil
	}
	needed, err := needsAttachment(r.drivers, driver)
	if !needed {
		return nil, err
	}
	return v, err
}

// toDetach returns the attachments that can be deleted, and the time until that may be true for another one.
// The value is true if the volume is detached even if the node still reports it as in use.
func (r *reconciler) toDetach(s *state) (detach map[*storagev1.VolumeAttachment]bool, wait time.Duration) {
	detach = map[*storagev1.VolumeAttachment]bool{}
	for _, name := range slices.Sorted(maps.Keys(s.attachments)) {
		a := s.attachments[name]
		r.mu.Lock()
		since, known := r.unneeded[name]
		switch {
		case s.needed[name] != nil || a.DeletionTimestamp != nil:
			delete(r.unneeded, name)
			r.mu.Unlock()
			continue
		case !known:
			since = r.clock.Now()
			r.unneeded[name] = since
		}
		r.mu.Unlock()
		left := since.Add(maxWaitForUnmount).Sub(r.clock.Now())
		responds := s.node != nil && nodeutil.IsReady(s.node)
		switch {
		case s.node != nil && isOutOfService(s.node), !responds && left <= 0:
			detach[a] = true
		case s.node != nil && !isInUse(s.node, a):
			detach[a] = false
		case !responds && (wait == 0 || left < wait):
			wait = left
		}
	}
	return detach, wait
}

// report writes the attached volumes to the node's status, without those in detach. The kubelet does not
// mount a volume from then on. If it has done so in the meantime, the volume is not detached after all.
func (r *reconciler) report(ctx context.Context, s *state, detach map[*storagev1.VolumeAttachment]bool) error {
	if s.node == nil {
		return nil
	}
	// Volumes of other types are not ours.
	attached := slices.DeleteFunc(slices.Clone(s.node.Status.VolumesAttached), func(v corev1.AttachedVolume) bool { return strings.HasPrefix(string(v.Name), volumes.CSIPrefix) })
	var fresh []*need
	for _, name := range slices.Sorted(maps.Keys(s.attachments)) {
		a := s.attachments[name]
		v, err := r.volumes.Get(*a.Spec.Source.PersistentVolumeName)
		_, leaves := detach[a]
		if err != nil || !a.Status.Attached || a.DeletionTimestamp != nil || leaves {
			r.reportError(s, a)
			continue
		}
		attached = append(attached, corev1.AttachedVolume{Name: volumeName(v)})
		if s.needed[name] != nil && !isAttached(s.node, volumeName(v)) {
			fresh = append(fresh, s.needed[name])
		}
	}
	// The response to a patch also shows which volumes are in use now. The informer may not know yet.
	if slices.Equal(attached, s.node.Status.VolumesAttached) && len(detach) == 0 {
		return nil
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": s.node.UID}, "status": map[string]any{"volumesAttached": attached}})
	if err != nil {
		return err
	}
	n, err := r.client.CoreV1().Nodes().Patch(ctx, s.name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	if err != nil {
		return err // if the node was deleted, its volumes are detached later
	}
	for _, f := range fresh {
		r.event(f, corev1.EventTypeNormal, "SuccessfulAttachVolume", fmt.Sprintf("AttachVolume.Attach succeeded for volume %q ", f.volume.Name))
	}
	for a, forced := range detach {
		if !forced && isInUse(n, a) {
			return apierrors.NewConflict(corev1.Resource("nodes"), s.name, errors.New("the node has just mounted a volume"))
		}
	}
	return nil
}

func isAttached(n *corev1.Node, name corev1.UniqueVolumeName) bool {
	return slices.ContainsFunc(n.Status.VolumesAttached, func(v corev1.AttachedVolume) bool { return v.Name == name })
}

func isOutOfService(n *corev1.Node) bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeOutOfService })
}

// isDone reports whether a pod no longer needs its volumes.
func isDone(p *corev1.Pod) bool {
	if pods.IsTerminal(p) {
		return true
	}
	if p.DeletionTimestamp == nil {
		return false
	}
	for _, list := range [][]corev1.ContainerStatus{p.Status.InitContainerStatuses, p.Status.ContainerStatuses, p.Status.EphemeralContainerStatuses} {
		for i := range list {
			if list[i].State.Terminated == nil && list[i].State.Waiting == nil {
				return false
			}
		}
	}
	return true
}
