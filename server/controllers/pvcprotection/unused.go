package pvcprotection

import (
	"context"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/claims"
	"skiff/server/controllers/reconcile/pods"
)

// unusedDelay is the time after which the status says that a claim is unused. A restarted pod uses it
// again earlier, which saves two writes.
const unusedDelay = 15 * time.Second

// unusedSince contains the claims, by key, that have become unused, until their status says so.
type unusedSince struct {
	mu    sync.Mutex
	times map[string]time.Time
}

// since returns when the claim became unused, which is now if it was used before.
func (u *unusedSince) since(key string, now time.Time) time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	if _, ok := u.times[key]; !ok {
		u.times[key] = now
	}
	return u.times[key]
}

func (u *unusedSince) forget(key string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.times, key)
}

// syncClaim adds a missing finalizer and updates the condition Unused.
func (r *reconciler) syncClaim(ctx context.Context, key string) (reconcile.Result, error) {
	obj, ok, _ := r.claims.GetByKey(key)
	c, _ := obj.(*corev1.PersistentVolumeClaim)
	if !ok || c.DeletionTimestamp != nil {
		r.unused.forget(key)
		return reconcile.Result{}, nil
	}
	api := r.client.CoreV1().PersistentVolumeClaims(c.Namespace)
	if reconcile.NeedsFinalizer(c, finalizer) {
		c = c.DeepCopy()
		reconcile.ToggleFinalizer(c, finalizer)
		_, err := api.Update(ctx, c, metav1.UpdateOptions{})
		return reconcile.Result{}, reconcile.IgnoreNotFound(err) // its event continues
	}
	if c.Status.Phase != corev1.ClaimBound {
		return reconcile.Result{}, nil
	}
	users, err := pods.UsingClaim(r.pods, c)
	if err != nil {
		return reconcile.Result{}, err
	}
	unused := !slices.ContainsFunc(users, func(p *corev1.Pod) bool { return !pods.IsTerminal(p) })
	known, said := claims.IsUnused(&c.Status)
	since := r.clock.Now()
	switch {
	case said && known == unused:
		r.unused.forget(key)
		return reconcile.Result{}, nil
	case said && unused:
		since = r.unused.since(key, since)
		if left := since.Add(unusedDelay).Sub(r.clock.Now()); left > 0 {
			return reconcile.Result{RequeueAfter: left}, nil
		}
	}
	c = c.DeepCopy()
	claims.SetUnused(&c.Status, unused, since)
	_, err = api.UpdateStatus(ctx, c, metav1.UpdateOptions{})
	return reconcile.Result{}, reconcile.IgnoreNotFound(err)
}
