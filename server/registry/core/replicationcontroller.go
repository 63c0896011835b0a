package core

import (
	"context"
	"strconv"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/defaults"
	"skiff/server/registry"
	"skiff/server/registry/podspec"
	"skiff/server/registry/table"
)

func replicationControllers() *registry.Resource {
	r := resourceOf[corev1.ReplicationController, corev1.ReplicationControllerList]("replicationcontrollers", "ReplicationController", "rc")
	r.Categories = []string{"all"}
	r.Strategy.Generation = true
	r.Strategy.DefaultPropagation = metav1.DeletePropagationOrphan // for compatibility with the oldest clients
	r.Strategy.Default = registry.Default(defaultController)
	r.Strategy.PrepareCreate = registry.Prepare(func(_ context.Context, c *corev1.ReplicationController) {
		c.Status = corev1.ReplicationControllerStatus{}
		podspec.DropDisabledTemplate(c.Spec.Template, nil)
	})
	r.Strategy.PrepareUpdate = registry.PrepareUpdate(func(_ context.Context, c, old *corev1.ReplicationController) {
		c.Status = old.Status
		podspec.DropDisabledTemplate(c.Spec.Template, old.Spec.Template)
	})
	r.Strategy.Validate = registry.Validate(func(_ context.Context, c *corev1.ReplicationController) field.ErrorList {
		return validateController(c, podspec.OptionsForTemplate(c.Spec.Template, nil))
	})
	r.Strategy.ValidateUpdate = registry.ValidateUpdate(func(_ context.Context, c, old *corev1.ReplicationController) field.ErrorList {
		return validateController(c, podspec.OptionsForTemplate(c.Spec.Template, old.Spec.Template))
	})
	r.Strategy.ValidateName = func(name string, prefix bool) []string {
		if prefix {
			return nil // the generated name is checked instead
		}
		return apivalidation.NameIsDNSSubdomain(name, false)
	}
	r.Strategy.Warnings = controllerWarnings
	r.FieldNames = []string{"status.replicas"}
	r.Fields = func(obj registry.Object) fields.Set {
		return fields.Set{"status.replicas": strconv.Itoa(int(obj.(*corev1.ReplicationController).Status.Replicas))}
	}
	r.Columns = controllerColumns()
	r.Cells = registry.Cells(controllerCells)
	r.Subresources = []registry.Subresource{
		{Name: "status", Update: &registry.Strategy{
			PrepareUpdate: registry.PrepareUpdate(func(_ context.Context, c, old *corev1.ReplicationController) { c.Spec = old.Spec }),
			ValidateUpdate: registry.ValidateUpdate(func(_ context.Context, c, _ *corev1.ReplicationController) field.ErrorList {
				return validateControllerStatus(&c.Status)
			}),
		}},
		{Name: "scale", Scale: &registry.Scale{Get: controllerScale, Set: func(obj registry.Object, n int32) {
			obj.(*corev1.ReplicationController).Spec.Replicas = &n
		}}},
	}
	return r
}

func controllerWarnings(_ context.Context, obj, old registry.Object) []string {
	c := obj.(*corev1.ReplicationController)
	return podspec.WorkloadWarnings(c, old, c.Spec.Template, path("spec", "template"))
}

func controllerScale(obj registry.Object) (*autoscalingv1.Scale, error) {
	c := obj.(*corev1.ReplicationController)
	scale := &autoscalingv1.Scale{
		Name: c.Name, Namespace: c.Namespace, UID: c.UID, ResourceVersion: c.ResourceVersion, CreationTimestamp: c.CreationTimestamp,
		Status: autoscalingv1.ScaleStatus{Replicas: c.Status.Replicas, Selector: labels.SelectorFromSet(c.Spec.Selector).String()},
	}
	scale.Spec.Replicas = ptr.Deref(c.Spec.Replicas, scale.Spec.Replicas)
	return scale, nil
}

// defaultController sets the defaults. The selector and labels default to the template's labels.
func defaultController(c *corev1.ReplicationController) {
	if t := c.Spec.Template; t != nil {
		if t.Labels != nil {
			if len(c.Spec.Selector) == 0 {
				c.Spec.Selector = t.Labels
			}
			if len(c.Labels) == 0 {
				c.Labels = t.Labels
			}
		}
		defaults.PodTemplate(t)
	}
	defaults.Set(&c.Spec.Replicas, int32(1))
}

func validateController(c *corev1.ReplicationController, opts podspec.Options) field.ErrorList {
	spec := path("spec")
	errs := validateControllerTemplate(&c.Spec, spec, opts)
	if c.Spec.Replicas == nil {
		errs = append(errs, field.Required(spec.Child("replicas"), ""))
	} else {
		errs = append(errs, podspec.Nonnegative(int64(*c.Spec.Replicas), spec.Child("replicas"))...)
	}
	return append(errs, podspec.Nonnegative(int64(c.Spec.MinReadySeconds), spec.Child("minReadySeconds"))...)
}

func validateControllerTemplate(s *corev1.ReplicationControllerSpec, spec *field.Path, opts podspec.Options) field.ErrorList {
	var errs field.ErrorList
	selector := labels.SelectorFromSet(s.Selector)
	if selector.Empty() {
		errs = append(errs, field.Required(spec.Child("selector"), ""))
	}
	t, at := s.Template, spec.Child("template")
	if t == nil {
		return append(errs, field.Required(at, ""))
	}
	if !selector.Empty() && !selector.Matches(labels.Set(t.Labels)) {
		errs = append(errs, field.Invalid(at.Child("metadata", "labels"), t.Labels, "`selector` does not match template `labels`"))
	}
	errs = append(errs, podspec.ValidateTemplate(t, at, opts)...)
	if t.Spec.RestartPolicy != corev1.RestartPolicyAlways {
		errs = append(errs, field.NotSupported(at.Child("spec", "restartPolicy"), t.Spec.RestartPolicy, []corev1.RestartPolicy{corev1.RestartPolicyAlways}))
	}
	if t.Spec.ActiveDeadlineSeconds != nil {
		errs = append(errs, field.Forbidden(at.Child("spec", "activeDeadlineSeconds"), "activeDeadlineSeconds in ReplicationController is not Supported"))
	}
	return errs
}

func validateControllerStatus(s *corev1.ReplicationControllerStatus) field.ErrorList {
	var errs field.ErrorList
	at := path("status")
	for _, f := range []struct {
		name  string
		value int64
	}{
		{"replicas", int64(s.Replicas)},
		{"fullyLabeledReplicas", int64(s.FullyLabeledReplicas)},
		{"readyReplicas", int64(s.ReadyReplicas)},
		{"availableReplicas", int64(s.AvailableReplicas)},
		{"observedGeneration", s.ObservedGeneration},
	} {
		errs = append(errs, podspec.Nonnegative(f.value, at.Child(f.name))...)
	}
	const text = "cannot be greater than status.replicas"
	if s.FullyLabeledReplicas > s.Replicas {
		errs = append(errs, field.Invalid(at.Child("fullyLabeledReplicas"), s.FullyLabeledReplicas, text))
	}
	if s.ReadyReplicas > s.Replicas {
		errs = append(errs, field.Invalid(at.Child("readyReplicas"), s.ReadyReplicas, text))
	}
	if s.AvailableReplicas > s.Replicas {
		errs = append(errs, field.Invalid(at.Child("availableReplicas"), s.AvailableReplicas, text))
	}
	if s.AvailableReplicas > s.ReadyReplicas {
		errs = append(errs, field.Invalid(at.Child("availableReplicas"), s.AvailableReplicas, "cannot be greater than readyReplicas"))
	}
	return errs
}

func controllerColumns() []table.Column {
	spec, status := corev1.ReplicationControllerSpec{}, corev1.ReplicationControllerStatus{}
	columns := []table.Column{
		table.Name(),
		table.Integer("Desired", spec.SwaggerDoc()["replicas"]),
		table.Integer("Current", status.SwaggerDoc()["replicas"]),
		table.Integer("Ready", status.SwaggerDoc()["readyReplicas"]),
		table.Age(),
	}
	columns = append(columns, table.ContainersWide()...)
	return append(columns, table.Wide("Selector", spec.SwaggerDoc()["selector"]))
}

func controllerCells(c *corev1.ReplicationController) []any {
	var names, images string
	if c.Spec.Template != nil {
		names, images = table.Containers(c.Spec.Template.Spec.Containers)
	}
	return []any{
		c.Name, int64(ptr.Deref(c.Spec.Replicas, 0)), int64(c.Status.Replicas), int64(c.Status.ReadyReplicas),
		table.Since(c.CreationTimestamp), names, images, labels.FormatLabels(c.Spec.Selector),
	}
}
