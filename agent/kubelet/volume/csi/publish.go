package csi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	csipb "github.com/container-storage-interface/spec/lib/go/csi"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"skiff/agent/kubelet/volume"
)

// tokensKey is the key of the service account tokens that a driver has asked for.
const tokensKey = "csi.storage.k8s.io/serviceAccount.tokens"

// publish mounts the volume for the pod.
func (p *Plugin) publish(ctx context.Context, q *request) error {
	capability, err := q.capability(ctx, true)
	if err != nil {
		return err
	}
	req := &csipb.NodePublishVolumeRequest{
		VolumeId: q.record.Handle, PublishContext: q.publishContext, TargetPath: p.cfg.Paths.External(q.target),
		VolumeCapability: capability, Readonly: isReadOnly(q.Source), VolumeContext: map[string]string{}, Secrets: map[string]string{},
	}
	if staged, err := readRecord(q.stagingRecord); err != nil {
		return err
	} else if staged != nil && q.Volume != nil {
		req.StagingTargetPath = p.cfg.Paths.External(q.staging)
	}
	if err := p.describe(ctx, q, req); err != nil {
		return err
	}
	// The driver creates the target itself.
	if err := os.MkdirAll(filepath.Dir(q.target), 0o750); err != nil {
		return err
	}
	if _, err = call(ctx, q.driver.node.NodePublishVolume, req); err != nil {
		return fmt.Errorf("the driver cannot publish the volume: %w", err)
	}
	return nil
}

// describe adds the volume's attributes and secrets, and what the driver wants to know about the pod.
func (p *Plugin) describe(ctx context.Context, q *request, req *csipb.NodePublishVolumeRequest) error {
	var ref *corev1.SecretReference
	if q.Volume != nil {
		maps.Copy(req.VolumeContext, q.Volume.Spec.CSI.VolumeAttributes)
		ref = q.Volume.Spec.CSI.NodePublishSecretRef
	} else {
		maps.Copy(req.VolumeContext, q.Inline.CSI.VolumeAttributes)
		if local := q.Inline.CSI.NodePublishSecretRef; local != nil {
			ref = &corev1.SecretReference{Namespace: q.Pod.Namespace, Name: local.Name}
		}
	}
	secrets, err := p.secrets(ctx, ref)
	if err != nil {
		return err
	}
	maps.Copy(req.Secrets, secrets)
	if on := q.settings.PodInfoOnMount; on != nil && *on {
		maps.Copy(req.VolumeContext, podInfo(q.Pod, q.record))
	}
	if len(q.settings.TokenRequests) == 0 {
		return nil
	}
	tokens, err := p.tokens(ctx, q.Pod, q.settings.TokenRequests)
	if err != nil {
		return err
	}
	if in := q.settings.ServiceAccountTokenInSecrets; in != nil && *in {
		req.Secrets[tokensKey] = tokens
	} else {
		req.VolumeContext[tokensKey] = tokens
	}
	return nil
}

// tokens returns a JSON object with a token of the pod's service account for each audience.
func (p *Plugin) tokens(ctx context.Context, pod *corev1.Pod, requests []storagev1.TokenRequest) (string, error) {
	tokens := map[string]authenticationv1.TokenRequestStatus{}
	for _, r := range requests {
		req := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
			ExpirationSeconds: r.ExpirationSeconds,
			BoundObjectRef:    &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID},
		}}
		if r.Audience != "" {
			req.Spec.Audiences = []string{r.Audience}
		}
		resp, err := p.cfg.Tokens.CreateToken(ctx, pod.Namespace, cmp.Or(pod.Spec.ServiceAccountName, "default"), req)
		if err != nil {
			return "", fmt.Errorf("get a service account token for the driver: %w", err)
		}
		tokens[r.Audience] = resp.Status
	}
	b, err := json.Marshal(tokens)
	return string(b), err
}

// decideGroup records that the kubelet applies the pod's fsGroup, unless the driver does that or its policy
// forbids it.
func (q *request) decideGroup(ctx context.Context) error {
	q.record.Group = ""
	if q.block || volume.FSGroup(q.Pod) == nil || isReadOnly(q.Source) || !q.wantsGroup() {
		return nil
	}
	managed, err := q.driver.can(ctx, csipb.NodeServiceCapability_RPC_VOLUME_MOUNT_GROUP)
	if err == nil && !managed {
		q.record.Group = "true"
	}
	return err
}

// wantsGroup reports whether the driver's policy lets the kubelet change the files' group.
func (q *request) wantsGroup() bool {
	switch policy := q.settings.FSGroupPolicy; {
	case policy == nil || *policy == storagev1.ReadWriteOnceWithFSTypeFSGroupPolicy:
	case *policy == storagev1.FileFSGroupPolicy:
		return true
	default:
		return false
	}
	if q.fsType() == "" {
		return false
	}
	return q.Volume == nil || slices.Contains(q.Volume.Spec.AccessModes, corev1.ReadWriteOnce) || slices.Contains(q.Volume.Spec.AccessModes, corev1.ReadWriteOncePod)
}
