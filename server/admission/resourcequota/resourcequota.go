// Package resourcequota implements the admission plugin ResourceQuota, which rejects writes that
// would exceed a quota of their namespace.
//
// A write adds what it uses to the status of the quotas, in the transaction that stores it, and only
// if they have not changed since they were checked. So parallel writes on any servers cannot exceed
// a quota, and a write that fails uses nothing. The controller subtracts what is no longer used.
package resourcequota

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"skiff/server/admission"
	"skiff/server/admission/quota"
)

// Deps are the plugin's dependencies and settings.
type Deps struct {
	// Quotas tells which writes may be limited. Those read the current quotas with Client.
	Quotas cache.SharedIndexInformer
	Client kubernetes.Interface
	// Starter is the user whose writes the server's start depends on, so that they are never
	// rejected. It is compared by pointer, and may be nil.
	Starter user.Info
	Clock   clock.PassiveClock
	Limited []LimitedResource
}

// Plugin is the admission plugin ResourceQuota.
type Plugin struct {
	Deps
	locks locks
}

// New returns the plugin.
func New(d Deps) *Plugin { return &Plugin{Deps: d, locks: locks{held: map[string]*lock{}}} }

// Name implements admission.Plugin.
func (*Plugin) Name() string { return "ResourceQuota" }

// Validate implements admission.Validator.
func (p *Plugin) Validate(ctx context.Context, a *admission.Attributes) error {
	e := p.evaluator(a)
	if e == nil {
		return nil
	}
	if a.DryRun {
		// Each request decodes all quotas of the namespace, so they take turns like real writes.
		unlock, err := p.locks.lock(ctx, a.Namespace)
		if err != nil {
			return err
		}
		defer unlock()
		_, err = p.charge(ctx, a, e)
		return err
	}
	a.Committer = func(ctx context.Context, commit admission.Commit) error { return p.commit(ctx, a, e, commit) }
	return nil
}

// evaluator returns the rules for the write's object, or nil if nothing can limit the write.
func (p *Plugin) evaluator(a *admission.Attributes) *quota.Evaluator {
	creates := a.Operation == admission.Create && a.Subresource == ""
	if a.Namespace == "" || !creates && a.Operation != admission.Update || p.Starter != nil && a.User == p.Starter {
		return nil
	}
	cached, err := p.Quotas.GetIndexer().ByIndex(cache.NamespaceIndex, a.Namespace)
	always := len(p.Limited) > 0 || err != nil || !p.Quotas.HasSynced()
	if !always && len(cached) == 0 {
		return nil
	}
	e := quota.For(a.Resource.GroupResource())
	if e == nil || !creates && !e.ChargesUpdate(a.Subresource, a.Object, a.OldObject) {
		return nil
	}
	// The spec is in the cache before the status that enforces it is written.
	if always || slices.ContainsFunc(cached, func(obj any) bool {
		q := obj.(*corev1.ResourceQuota)
		return len(e.Tracked(q.Spec.Hard)) > 0 || len(e.Tracked(q.Status.Hard)) > 0
	}) {
		return e
	}
	return nil
}

// commit stores the write with the quotas that it changes.
func (p *Plugin) commit(ctx context.Context, a *admission.Attributes, e *quota.Evaluator, commit admission.Commit) error {
	// The lock is not needed for correctness. Without it, all but one of the parallel writes would
	// have to start again, in each round.
	unlock, err := p.locks.lock(ctx, a.Namespace)
	if err != nil {
		return err
	}
	defer unlock()
	for {
		changed, err := p.charge(ctx, a, e)
		if err != nil {
			return err
		}
		if len(changed) == 0 {
			unlock()
		}
		if stored, err := commit(corev1.Resource("resourcequotas"), changed...); stored || err != nil {
			return err
		}
	}
}

// charge reads the namespace's quotas, and returns those that the write changes, with their new status.
func (p *Plugin) charge(ctx context.Context, a *admission.Attributes, e *quota.Evaluator) ([]runtime.Object, error) {
	quotas, err := p.Client.CoreV1().ResourceQuotas(a.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("read the quotas of namespace %s: %w", a.Namespace, err)
	}
	if len(quotas.Items) == 0 && len(p.Limited) == 0 {
		return nil, nil
	}
	w, err := measure(ctx, quota.NewMeter(p.Client, p.Clock.Now()), e, a)
	if err != nil {
		return nil, err
	}
	return w.charge(quotas.Items, p.Limited)
}
