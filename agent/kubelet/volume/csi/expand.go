package csi

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	csipb "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/volume"
)

// notRequired is the annotation of claims whose volumes grow without the nodes.
const notRequired = "volume.kubernetes.io/node-expansion-not-required"

// mustExpand reports whether the node has to do its part of a volume's expansion. The driver's controller
// has done its part then.
func (p *Plugin) mustExpand(s *volume.Source, r *record) bool {
	if s.Claim == nil || s.Volume == nil || s.ReadOnly {
		return false
	}
	status := &s.Claim.Status
	size := s.Volume.Spec.Capacity[corev1.ResourceStorage]
	capacity, bound := status.Capacity[corev1.ResourceStorage]
	switch status.AllocatedResourceStatuses[corev1.ResourceStorage] {
	case corev1.PersistentVolumeClaimNodeResizePending, corev1.PersistentVolumeClaimNodeResizeInProgress:
		return true
	case "":
	default:
		return false
	}
	if capacity.Cmp(size) < 0 {
		// Either the controller does not write these statuses, or the volume has grown for an earlier claim.
		return bound && status.AllocatedResources.Storage().IsZero()
	}
	// Another node may have done its part, and reported it for all of them.
	known, err := resource.ParseQuantity(r.Size)
	return err == nil && known.Cmp(size) < 0 && slices.Contains(s.Volume.Spec.AccessModes, corev1.ReadWriteMany) && s.Claim.Annotations[notRequired] == ""
}

// expand does the node's part of a volume's expansion, if there is one, and reports the new size in the
// claim. Both are idempotent.
func (p *Plugin) expand(ctx context.Context, q *request) error {
	if q.Volume == nil {
		return nil
	}
	size := q.Volume.Spec.Capacity[corev1.ResourceStorage]
	if !p.mustExpand(q.Source, q.record) {
		if q.record.Done == "" { // it has just been mounted, with its full size
			q.record.Size = size.String()
		}
		return nil
	}
	if allocated, ok := q.Claim.Status.AllocatedResources[corev1.ResourceStorage]; ok {
		size = allocated
	}
	can, err := q.driver.can(ctx, csipb.NodeServiceCapability_RPC_EXPAND_VOLUME)
	if err != nil {
		return err
	}
	if !can && len(q.Claim.Status.AllocatedResourceStatuses) == 0 {
		return nil // the controller updates the claim
	}
	if can {
		if err := p.expansionBegins(ctx, q); err != nil {
			return err
		}
		if err := p.callExpand(ctx, q, size); err != nil {
			return p.expansionFailed(ctx, q, size, err)
		}
		message := fmt.Sprintf("MountVolume.NodeExpandVolume succeeded for volume %q %s", q.Volume.Name, p.cfg.NodeName)
		p.cfg.Events.Event(container.PodRef(q.Pod), corev1.EventTypeNormal, "FileSystemResizeSuccessful", message)
		p.cfg.Events.Event(claimRef(q.Claim), corev1.EventTypeNormal, "FileSystemResizeSuccessful", message)
	}
	if capacity := q.Claim.Status.Capacity[corev1.ResourceStorage]; capacity.Cmp(size) < 0 || len(q.Claim.Status.AllocatedResourceStatuses) > 0 {
		err := p.patchClaim(ctx, q, func(c *corev1.PersistentVolumeClaim) map[string]any {
			return map[string]any{
				"capacity":                  map[string]any{"storage": size.String()},
				"allocatedResourceStatuses": map[string]any{"storage": nil},
				"conditions":                slices.DeleteFunc(c.Status.Conditions, isResizeCondition),
			}
		})
		if err != nil {
			return fmt.Errorf("the volume was expanded, but its PVC cannot be updated: %w", err)
		}
	}
	q.record.Size = size.String()
	return q.record.write(q.Dir)
}

func (p *Plugin) callExpand(ctx context.Context, q *request, size resource.Quantity) error {
	secrets, err := p.secrets(ctx, q.Volume.Spec.CSI.NodeExpandSecretRef)
	if err != nil {
		return err
	}
	capability, err := q.capability(ctx, false)
	if err != nil {
		return err
	}
	req := &csipb.NodeExpandVolumeRequest{
		VolumeId: q.record.Handle, VolumePath: p.cfg.Paths.External(q.target), CapacityRange: &csipb.CapacityRange{RequiredBytes: size.Value()},
		VolumeCapability: capability, Secrets: secrets,
	}
	if staged, err := readRecord(q.stagingRecord); err == nil && staged != nil {
		req.StagingTargetPath = p.cfg.Paths.External(q.staging)
	}
	_, err = call(ctx, q.driver.node.NodeExpandVolume, req)
	return err
}

// expansionBegins reports in the claim that the driver is about to be called. From then on, the volume may have its new
// size.
func (p *Plugin) expansionBegins(ctx context.Context, q *request) error {
	if q.Claim.Status.AllocatedResourceStatuses[corev1.ResourceStorage] != corev1.PersistentVolumeClaimNodeResizePending {
		return nil
	}
	return p.patchClaim(ctx, q, func(*corev1.PersistentVolumeClaim) map[string]any {
		return map[string]any{"allocatedResourceStatuses": map[string]any{"storage": corev1.PersistentVolumeClaimNodeResizeInProgress}}
	})
}

// expansionFailed reports in the claim why a volume did not grow. It returns nil if the volume is usable
// all the same.
func (p *Plugin) expansionFailed(ctx context.Context, q *request, size resource.Quantity, err error) error {
	p.cfg.Events.Event(claimRef(q.Claim), corev1.EventTypeWarning, "FileSystemResizeFailed", fmt.Sprintf("NodeExpandVolume failed for volume %q: %v", q.Volume.Name, err))
	if !isFinal(err) {
		return fmt.Errorf("the driver cannot expand the volume: %w", err)
	}
	failed := corev1.PersistentVolumeClaimCondition{
		Type: corev1.PersistentVolumeClaimNodeResizeError, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now(),
		Message: fmt.Sprintf("failed to expand pvc with %v", err),
	}
	patchErr := p.patchClaim(ctx, q, func(c *corev1.PersistentVolumeClaim) map[string]any {
		others := slices.DeleteFunc(c.Status.Conditions, func(o corev1.PersistentVolumeClaimCondition) bool { return o.Type == failed.Type })
		change := map[string]any{"conditions": append(others, failed)}
		// If the user has asked for another size since the last failure, the controller continues with that.
		requested := c.Spec.Resources.Requests[corev1.ResourceStorage]
		if isInfeasible(err) || len(others) < len(c.Status.Conditions) && requested.Cmp(size) != 0 {
			change["allocatedResourceStatuses"] = map[string]any{"storage": corev1.PersistentVolumeClaimNodeResizeInfeasible}
		}
		return change
	})
	if patchErr != nil {
		return patchErr
	}
	if status.Code(err) == codes.FailedPrecondition {
		return nil // the driver only expands volumes that are not in use
	}
	return fmt.Errorf("the driver cannot expand the volume: %w", err)
}

// isInfeasible reports whether the driver can never expand the volume to this size.
func isInfeasible(err error) bool {
	switch status.Code(err) {
	case codes.InvalidArgument, codes.OutOfRange, codes.NotFound:
		return true
	}
	return false
}

// claimRef returns a reference to a claim for events.
func claimRef(c *corev1.PersistentVolumeClaim) *corev1.ObjectReference {
	return &corev1.ObjectReference{Kind: "PersistentVolumeClaim", APIVersion: "v1", Namespace: c.Namespace, Name: c.Name, UID: c.UID, ResourceVersion: c.ResourceVersion}
}

func isResizeCondition(c corev1.PersistentVolumeClaimCondition) bool {
	switch c.Type {
	case corev1.PersistentVolumeClaimResizing, corev1.PersistentVolumeClaimFileSystemResizePending,
		corev1.PersistentVolumeClaimControllerResizeError, corev1.PersistentVolumeClaimNodeResizeError:
		return true
	}
	return false
}

// patchClaim changes fields of the claim's status.
func (p *Plugin) patchClaim(ctx context.Context, q *request, change func(*corev1.PersistentVolumeClaim) map[string]any) error {
	c := q.Claim
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"resourceVersion": c.ResourceVersion}, "status": change(c.DeepCopy())})
	if err != nil {
		return err
	}
	c, err = p.cfg.Client.CoreV1().PersistentVolumeClaims(c.Namespace).Patch(ctx, c.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	if err == nil {
		q.Claim = c
	}
	return err
}
