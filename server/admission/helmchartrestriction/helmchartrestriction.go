// Package helmchartrestriction is the plugin HelmChartRestriction, which upstream does not have.
//
// Charts are installed with the rights of the cluster's administrator. Every cluster has the resources for
// them, so a role for all resources of one namespace must not be enough to write or delete their objects, nor the
// Secrets and ConfigMaps that decide what Helm does for them.
package helmchartrestriction

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/dynamic"

	"skiff/internal/kube/identity"
	"skiff/internal/protocol/helmchart"
	"skiff/server/admission"
)

// Plugin also warns about settings without an effect.
type Plugin struct {
	Authorizer authorizer.UnconditionalAuthorizer
	// Client reads charts. Without it, their Secrets and ConfigMaps are not protected.
	Client dynamic.Interface
	// HasOwnDefinition reports whether HelmCharts are for Skiff, and not for whoever has installed their definition. nil means yes.
	HasOwnDefinition func(context.Context) bool
	// Disabled is set if the controller does not run. Objects are restricted even so, because it may run later.
	Disabled bool
}

// Name implements admission.Plugin.
func (Plugin) Name() string { return "HelmChartRestriction" }

// Validate implements admission.Validator.
func (p Plugin) Validate(ctx context.Context, a *admission.Attributes) error {
	resource := a.Resource.GroupResource()
	isChart := resource == helmchart.Charts.GroupResource()
	switch {
	case p.Client != nil && (a.Is("", "secrets", "") || a.Is("", "configmaps", "")):
		return p.validateInput(ctx, a)
	case !isChart && resource != helmchart.Configs.GroupResource() || !p.isOwn(ctx):
		return nil
	}
	object, ok := a.Object.(*unstructured.Unstructured)
	old, isUpdate := a.OldObject.(*unstructured.Unstructured)
	if ok && isUpdate && identity.IsOwn(a.User) && reflect.DeepEqual(old.Object["spec"], object.Object["spec"]) {
		return nil // controllers write the status, finalizers and owners, and migrate the storage
	}
	verb := "create"
	if a.Operation == admission.Delete {
		verb = "delete" // which the controllers for namespaces and for garbage may
	}
	if a.Namespace != metav1.NamespaceSystem && !p.may(ctx, a, verb, a.Resource) {
		return a.Forbidden(fmt.Errorf("charts are installed with the rights of the cluster's administrator, so this also needs permission to %s %s in kube-system", verb, resource.Resource))
	}
	if !ok {
		return nil
	}
	if isUpdate && field(old, "driver") != nil && field(old, "driver") != field(object, "driver") {
		return a.Forbidden(errors.New("spec.driver cannot be changed, because Helm would no longer find the release"))
	}
	if manager := object.GetAnnotations()[helmchart.ManagedByAnnotation]; !isUpdate && manager != "" && manager != helmchart.Manager {
		a.AddWarning(fmt.Sprintf("the annotation %s leaves this chart to the controller %q: remove it if Skiff is to install the chart", helmchart.ManagedByAnnotation, manager))
	} else if !isUpdate && p.Disabled {
		a.AddWarning("Skiff does not install charts, because its helm-controller is disabled")
	}
	for _, name := range []string{"jobImage", "podSecurityContext", "securityContext"} {
		if helmchart.IsManaged(object) && field(object, name) != nil && (!isUpdate || field(old, name) == nil) {
			a.AddWarning("spec." + name + ": has no effect, because Skiff runs Helm without a pod")
		}
	}
	return nil
}

func (p Plugin) isOwn(ctx context.Context) bool {
	return p.HasOwnDefinition == nil || p.HasOwnDefinition(ctx)
}

var verbs = map[admission.Operation]string{admission.Create: "create", admission.Update: "update", admission.Delete: "delete"}

// may reports whether the author of a write has a permission in kube-system.
func (p Plugin) may(ctx context.Context, a *admission.Attributes, verb string, r schema.GroupVersionResource) bool {
	decision, _, _ := p.Authorizer.Authorize(ctx, authorizer.AttributesRecord{
		User: a.User, Verb: verb, APIGroup: r.Group, APIVersion: r.Version, Resource: r.Resource, Namespace: metav1.NamespaceSystem, ResourceRequest: true,
	})
	return decision == authorizer.DecisionAllow
}

func field(o *unstructured.Unstructured, name string) any {
	value, _, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", name)
	return value
}
