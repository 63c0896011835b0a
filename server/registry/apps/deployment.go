package apps

import (
	"cmp"
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/defaults"
	"skiff/server/registry"
	"skiff/server/registry/podspec"
	"skiff/server/registry/table"
)

// Deployments returns the resource deployments.
func Deployments() *registry.Resource {
	return &registry.Resource{
		Group: Group, Plural: "deployments", Singular: "deployment", Kind: "Deployment", Namespaced: true,
		ShortNames: []string{"deploy"}, Categories: []string{"all"},
		Versions: []registry.Version{{Name: "v1", New: registry.New[appsv1.Deployment](), NewList: registry.New[appsv1.DeploymentList]()}},
		Strategy: registry.Strategy{
			Default:                  registry.Default(defaultDeployment),
			PrepareCreate:            registry.Prepare(prepareDeployment),
			PrepareUpdate:            registry.PrepareUpdate(prepareDeploymentUpdate),
			Generation:               true,
			Validate:                 registry.Validate(validateDeployment),
			ValidateUpdate:           registry.ValidateUpdate(validateDeploymentUpdate),
			Warnings:                 deploymentWarnings,
			AllowUnconditionalUpdate: true,
		},
		Columns: deploymentColumns(),
		Cells:   registry.Cells(deploymentCells),
		Subresources: []registry.Subresource{
			{Name: "status", Update: &registry.Strategy{
				ResetFields: []string{"spec", "metadata.labels"},
				Default:     registry.Default(defaultDeployment),
				PrepareUpdate: registry.PrepareUpdate(func(_ context.Context, d, old *appsv1.Deployment) {
					d.Spec, d.Labels = old.Spec, old.Labels
				}),
				ValidateUpdate:           registry.ValidateUpdate(validateDeploymentStatusUpdate),
				AllowUnconditionalUpdate: true,
			}},
			{Name: "scale", Kind: scaleKind, Scale: &registry.Scale{
				Get: func(o registry.Object) (*autoscalingv1.Scale, error) {
					d := o.(*appsv1.Deployment)
					return newScale(&d.ObjectMeta, d.Spec.Selector, d.Spec.Replicas, d.Status.Replicas)
				},
				Set: func(o registry.Object, n int32) { o.(*appsv1.Deployment).Spec.Replicas = &n },
			}},
		},
	}
}

func defaultDeployment(d *appsv1.Deployment) {
	defaults.PodTemplate(&d.Spec.Template)
	defaults.Set(&d.Spec.Replicas, 1)
	s := &d.Spec.Strategy
	s.Type = cmp.Or(s.Type, appsv1.RollingUpdateDeploymentStrategyType)
	if s.Type == appsv1.RollingUpdateDeploymentStrategyType {
		s.RollingUpdate = cmp.Or(s.RollingUpdate, &appsv1.RollingUpdateDeployment{})
		defaults.Set(&s.RollingUpdate.MaxUnavailable, intstr.FromString("25%"))
		defaults.Set(&s.RollingUpdate.MaxSurge, intstr.FromString("25%"))
	}
	defaults.Set(&d.Spec.RevisionHistoryLimit, 10)
	defaults.Set(&d.Spec.ProgressDeadlineSeconds, 600)
}

func prepareDeployment(_ context.Context, d *appsv1.Deployment) {
	d.Status = appsv1.DeploymentStatus{}
	podspec.DropDisabledTemplate(&d.Spec.Template, nil)
}

func prepareDeploymentUpdate(_ context.Context, d, old *appsv1.Deployment) {
	d.Status = old.Status
	podspec.DropDisabledTemplate(&d.Spec.Template, &old.Spec.Template)
	// The controller copies annotations to replica sets, so it has to process their changes like
	// changes of the spec.
	if !apiequality.Semantic.DeepEqual(d.Annotations, old.Annotations) {
		d.Generation = old.Generation + 1
	}
}

func deploymentWarnings(_ context.Context, obj, old registry.Object) []string {
	return podspec.WorkloadWarnings(obj, old, &obj.(*appsv1.Deployment).Spec.Template, templatePath)
}

func deploymentColumns() []table.Column {
	return append([]table.Column{
		table.Name(),
		table.String("Ready", "Number of the pod with ready state"),
		table.String("Up-to-date", appsv1.DeploymentStatus{}.SwaggerDoc()["updatedReplicas"]),
		table.String("Available", appsv1.DeploymentStatus{}.SwaggerDoc()["availableReplicas"]),
		table.Age(),
	}, append(table.ContainersWide(), table.Wide("Selector", appsv1.DeploymentSpec{}.SwaggerDoc()["selector"]))...)
}

func deploymentCells(d *appsv1.Deployment) []any {
	selector := "<invalid>"
	if s, err := metav1.LabelSelectorAsSelector(d.Spec.Selector); err == nil {
		selector = s.String()
	}
	names, images := table.Containers(d.Spec.Template.Spec.Containers)
	return []any{
		d.Name,
		fmt.Sprintf("%d/%d", d.Status.ReadyReplicas, ptr.Deref(d.Spec.Replicas, 0)),
		int64(d.Status.UpdatedReplicas),
		int64(d.Status.AvailableReplicas),
		table.Since(d.CreationTimestamp),
		names, images, selector,
	}
}
