package persistentvolumebinder

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/clock"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

// placementInterval is the time between attempts to get a volume on the node of a pod.
const placementInterval = 10 * time.Second

// consumerNode returns the node of a pod that uses a claim, although the claim waits for its first
// consumer. No scheduler has chosen a volume for such a pod, because its author has set spec.nodeName. In
// upstream, the pod waits forever.
func (r *reconciler) consumerNode(c *corev1.PersistentVolumeClaim) (*corev1.Node, error) {
	if volume.IsDelayBindingProvisioning(c) {
		return nil, nil
	}
	users, err := pods.UsingClaim(r.pods, c)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(users, func(a, b *corev1.Pod) int { return cmp.Compare(a.Name, b.Name) })
	for _, p := range users {
		if p.Spec.NodeName == "" || p.DeletionTimestamp != nil || pods.IsTerminal(p) {
			continue
		}
		if node, err := r.nodes.Get(p.Spec.NodeName); err == nil {
			return node, nil
		}
	}
	return nil, nil
}

// provisionOn asks for a new volume on a node, as the scheduler does.
func (r *reconciler) provisionOn(ctx context.Context, c *corev1.PersistentVolumeClaim, node string) (reconcile.Result, error) {
	class, err := r.freshClasses(ctx).Get(volume.GetPersistentVolumeClaimClass(c))
	if err != nil {
		return reconcile.Result{}, err
	}
	if class.Provisioner == volume.NotSupportedProvisioner {
		r.wait(c, corev1.EventTypeNormal, "FailedBinding", "no persistent volumes available for this claim on node "+node+", where its pod is")
		return reconcile.Result{RequeueAfter: placementInterval}, nil
	}
	if left := r.placements.delay(reconcile.Key(c)); left > 0 {
		return reconcile.Result{RequeueAfter: left}, nil
	}
	c = c.DeepCopy()
	metav1.SetMetaDataAnnotation(&c.ObjectMeta, volume.AnnSelectedNode, node)
	r.placements.made(reconcile.Key(c)) // the update may succeed although there is an error
	if _, err = r.updateClaim(ctx, c); apierrors.IsConflict(err) {
		r.placements.forget(reconcile.Key(c))
	}
	return reconcile.Result{}, err // the update's event continues
}

// placements limits how often a node is selected for a claim. A provisioner that cannot create the volume
// there removes the node from the claim, so that the scheduler selects another one.
type placements struct {
	clock clock.PassiveClock
	mu    sync.Mutex
	last  map[string]time.Time // by the claim's key
}

// delay returns the time until a node may be selected for the claim.
func (p *placements) delay(key string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last[key].Add(placementInterval).Sub(p.clock.Now())
}

func (p *placements) made(key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last == nil {
		p.last = map[string]time.Time{}
	}
	p.last[key] = p.clock.Now()
}

func (p *placements) forget(key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.last, key)
}
