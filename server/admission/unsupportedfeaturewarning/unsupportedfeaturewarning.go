// Package unsupportedfeaturewarning implements the admission plugin UnsupportedFeatureWarning. It
// warns about objects and fields that the API server stores, but that nothing in the cluster acts on:
// the feature is missing in Skiff, and no installed component provides it.
//
// The plugin never rejects or changes anything. An update only causes warnings that the existing
// object does not cause, so that controllers that write an object repeatedly get them once.
package unsupportedfeaturewarning

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	corelisters "k8s.io/client-go/listers/core/v1"
	rbaclisters "k8s.io/client-go/listers/rbac/v1"

	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/admission"
)

// Deps are the objects that show which components are installed.
type Deps struct {
	ClusterRoles rbaclisters.ClusterRoleLister
	// ServiceLB is set if Skiff itself handles the load balancers that have no class.
	ServiceLB bool
	// NetworkPolicies is set if Skiff enforces them.
	NetworkPolicies bool
	Nodes           corelisters.NodeLister
	Services        corelisters.ServiceLister
	Volumes         corelisters.PersistentVolumeLister
	// IngressClasses are not cached, because ingresses are rarely created.
	IngressClasses func(context.Context) ([]networkingv1.IngressClass, error)
}

// Plugin is the admission plugin UnsupportedFeatureWarning.
type Plugin struct{ Deps }

// New returns the plugin.
func New(d Deps) *Plugin { return &Plugin{d} }

// Name implements admission.Plugin. Upstream has no such plugin.
func (*Plugin) Name() string { return "UnsupportedFeatureWarning" }

// Validate implements admission.Validator. It accepts everything.
func (p *Plugin) Validate(ctx context.Context, a *admission.Attributes) error {
	find := table[target{a.Resource.Group, a.Resource.Resource, a.Subresource}]
	if find == nil || a.Object == nil || a.Warn == nil || createdByController(a.Object) {
		return nil
	}
	texts := find(ctx, p, a.Object)
	if len(texts) == 0 {
		return nil
	}
	known := sets.New[string]() // a pod can have thousands of volumes
	if a.OldObject != nil {
		known.Insert(find(ctx, p, a.OldObject)...)
	}
	for _, text := range texts {
		if !known.Has(text) {
			a.AddWarning(text)
		}
	}
	return nil
}

// drainWarnings tells whoever cordons a node, as a drain does first, that its local volumes do not follow their pods.
func drainWarnings(_ context.Context, p *Plugin, obj runtime.Object) []string {
	node, ok := obj.(*corev1.Node)
	if !ok || !node.Spec.Unschedulable {
		return nil
	}
	all, _ := p.Volumes.List(labels.Everything()) // a cache, which never fails
	if text := volumedata.Holding(volumeapi.Hostname(node), all); text != "" {
		return []string{text}
	}
	return nil
}

// createdByController reports whether a controller has created the object from another one, such as
// a Deployment. That one has already caused the warning.
func createdByController(obj runtime.Object) bool {
	m, err := meta.Accessor(obj)
	return err == nil && metav1.GetControllerOfNoCopy(m) != nil
}
