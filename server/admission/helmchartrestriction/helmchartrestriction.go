// Package helmchartrestriction is the plugin HelmChartRestriction, which upstream does not have.
//
// Charts are installed with the rights of the cluster's administrator. Every cluster has the resources for
// them, so a role for all resources of one namespace must not be enough to write their objects.
package helmchartrestriction

import (
	"context"
	"errors"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/internal/helmchart"
	"skiff/server/admission"
)

// Plugin also warns about settings without an effect.
type Plugin struct {
	Authorizer authorizer.UnconditionalAuthorizer
	// HasOwnDefinition reports whether HelmCharts are for Skiff, and not for whoever has installed their definition. nil means yes.
	HasOwnDefinition func(context.Context) bool
	// Disabled is set if the controller does not run. Objects are restricted even so, because it may run later.
	Disabled bool
}

// Name implements admission.Plugin.
func (Plugin) Name() string { return "HelmChartRestriction" }

// Validate implements admission.Validator.
func (p Plugin) Validate(ctx context.Context, a *admission.Attributes) error {
	object, ok := a.Object.(*unstructured.Unstructured)
	resource := a.Resource.GroupResource()
	isChart := resource == helmchart.Charts.GroupResource()
	if !ok || !isChart && resource != helmchart.Configs.GroupResource() || p.HasOwnDefinition != nil && !p.HasOwnDefinition(ctx) {
		return nil
	}
	decision, _, _ := p.Authorizer.Authorize(ctx, authorizer.AttributesRecord{
		User: a.User, Verb: "create", APIGroup: helmchart.Group, APIVersion: "v1", Resource: resource.Resource, Namespace: metav1.NamespaceSystem, ResourceRequest: true,
	})
	if decision != authorizer.DecisionAllow && a.Namespace != metav1.NamespaceSystem {
		return a.Forbidden(fmt.Errorf("charts are installed with the rights of the cluster's administrator, so this also needs permission to create %s in kube-system", resource.Resource))
	}
	old, isUpdate := a.OldObject.(*unstructured.Unstructured)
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

func field(o *unstructured.Unstructured, name string) any {
	value, _, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", name)
	return value
}
