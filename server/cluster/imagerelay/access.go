package imagerelay

import (
	"context"
	"net/http"
	"slices"
	"sync"

	"github.com/distribution/reference"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/imageshare"
)

// maxSecrets limits how many of a pod's imagePullSecrets are read.
const maxSecrets = 32

// admit returns an error unless the node has a pod that may pull the image.
func (r *Relay) admit(ctx context.Context, from *client, req imageshare.Request) (*call, error) {
	if !r.shares(req.Node) {
		return nil, imageshare.Errorf(http.StatusForbidden, "node %q does not share images", req.Node)
	}
	pod, err := r.cfg.Client.Pods(req.Namespace).Get(ctx, req.Pod, metav1.GetOptions{})
	// The answer does not say why, because the node may not know about the pods of others.
	if err != nil || pod.Spec.NodeName != req.Node || nodeutil.IsMirrorPod(pod) || !pulls(&pod.Spec, req.Image) {
		return nil, imageshare.Errorf(http.StatusForbidden, "node %q has no pod %s/%s that pulls this image", req.Node, req.Namespace, req.Pod)
	}
	req.Namespace, req.Pod = "", ""
	c := &call{Relay: r, client: from, pod: pod, req: req}
	c.secrets = sync.OnceValue(func() []imageshare.Secret { return c.readSecrets(ctx) })
	return c, nil
}

// pulls reports whether a pod may pull the image with this full name.
func pulls(spec *corev1.PodSpec, image string) bool {
	is := func(name string, policy corev1.PullPolicy) bool {
		named, err := reference.ParseDockerRef(name)
		return err == nil && named.String() == image && policy != corev1.PullNever
	}
	container := func(c corev1.Container) bool { return is(c.Image, c.ImagePullPolicy) }
	return slices.ContainsFunc(spec.Containers, container) || slices.ContainsFunc(spec.InitContainers, container) ||
		slices.ContainsFunc(spec.EphemeralContainers, func(c corev1.EphemeralContainer) bool { return is(c.Image, c.ImagePullPolicy) }) ||
		slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool { return v.Image != nil && is(v.Image.Reference, v.Image.PullPolicy) })
}

func (c *call) readSecrets(ctx context.Context) []imageshare.Secret {
	var secrets []*corev1.Secret
	refs := c.pod.Spec.ImagePullSecrets
	for _, ref := range refs[:min(len(refs), maxSecrets)] {
		if s, err := c.cfg.Client.Secrets(c.pod.Namespace).Get(ctx, ref.Name, metav1.GetOptions{}); err == nil {
			secrets = append(secrets, s)
		}
	}
	return c.cfg.PullSecrets(c.req.Image, secrets)
}

// grant reports whether the pod may use an image, and returns the Secret that it needs for that, if any. The server
// compares the Secrets, because a holder could guess a password from its hash.
func (c *call) grant(a imageshare.Access) (*imageshare.Secret, bool) {
	if a.Imported || a.Public {
		return nil, true
	}
	if len(a.Secrets) == 0 {
		return nil, false
	}
	for _, s := range c.secrets() {
		if slices.ContainsFunc(a.Secrets, s.Same) {
			return &s, true
		}
	}
	return nil, false
}

// shares reports whether a node exists and takes part.
func (r *Relay) shares(name string) bool {
	node, err := r.cfg.Nodes.Get(name)
	return err == nil && takesPart(node)
}

func takesPart(node *corev1.Node) bool { return node.Labels[imageshare.SharingLabel] != "false" }

// trusts reports whether a node may say which image a name means.
func (r *Relay) trusts(node *corev1.Node) bool {
	return r.cfg.IsServer(node.Name) || node.Labels[imageshare.SourceLabel] == "true"
}
