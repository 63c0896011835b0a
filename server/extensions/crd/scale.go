package crd

import (
	"fmt"
	"math"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/server/registry"
)

// scale has the paths of the scale subresource's fields.
type scale apiextensionsv1.CustomResourceSubresourceScale

// scale returns nil if the version has no scale subresource.
func (v *version) scale() *scale {
	if v.Subresources == nil {
		return nil
	}
	return (*scale)(v.Subresources.Scale)
}

func (s *scale) subresource() registry.Subresource {
	return registry.Subresource{
		Name: "scale", Kind: autoscalingv1.SchemeGroupVersion.WithKind("Scale"),
		Scale: &registry.Scale{Get: s.get, Set: s.set, Missing: s.missing, ReplicasPath: s.SpecReplicasPath, ParentValidates: true},
	}
}

func (s *scale) get(obj registry.Object) (*autoscalingv1.Scale, error) {
	wanted, _, err := unstructured.NestedInt64(content(obj), splitPath(s.SpecReplicasPath)...)
	if err != nil {
		return nil, err
	}
	actual, _, err := unstructured.NestedInt64(content(obj), splitPath(s.StatusReplicasPath)...)
	if err != nil {
		return nil, err
	}
	selector, err := s.selector(content(obj))
	return &autoscalingv1.Scale{
		Name: obj.GetName(), Namespace: obj.GetNamespace(), UID: obj.GetUID(),
		ResourceVersion: obj.GetResourceVersion(), CreationTimestamp: obj.GetCreationTimestamp(),
		Spec:   autoscalingv1.ScaleSpec{Replicas: int32(wanted)},
		Status: autoscalingv1.ScaleStatus{Replicas: int32(actual), Selector: selector},
	}, err
}

func (s *scale) selector(obj map[string]any) (string, error) {
	if s.LabelSelectorPath == nil || *s.LabelSelectorPath == "" {
		return "", nil
	}
	selector, _, err := unstructured.NestedString(obj, splitPath(*s.LabelSelectorPath)...)
	return selector, err
}

// set replaces nulls on the path. get has rejected all other values that are not objects.
func (s *scale) set(obj registry.Object, replicas int32) {
	parent, path := content(obj), splitPath(s.SpecReplicasPath)
	for _, name := range path[:len(path)-1] {
		child, ok := parent[name].(map[string]any)
		if !ok {
			child = map[string]any{}
			parent[name] = child
		}
		parent = child
	}
	parent[path[len(path)-1]] = int64(replicas)
}

func (s *scale) missing(obj registry.Object) bool {
	_, found, err := unstructured.NestedInt64(content(obj), splitPath(s.SpecReplicasPath)...)
	return !found && err == nil
}

// validateSpec checks that the wanted replicas fit into a Scale. s may be nil.
func (s *scale) validateSpec(obj map[string]any) field.ErrorList {
	if s == nil {
		return nil
	}
	return validateReplicas(obj, s.SpecReplicasPath)
}

// validateStatus checks that the actual replicas and the selector fit into a Scale. s may be nil.
func (s *scale) validateStatus(obj map[string]any) field.ErrorList {
	if s == nil {
		return nil
	}
	errs := validateReplicas(obj, s.StatusReplicasPath)
	if selector, err := s.selector(obj); err != nil {
		errs = append(errs, field.Invalid(field.NewPath(*s.LabelSelectorPath), selector, err.Error()))
	}
	return errs
}

func validateReplicas(obj map[string]any, path string) field.ErrorList {
	var problem string
	n, _, err := unstructured.NestedInt64(obj, splitPath(path)...)
	switch {
	case err != nil:
		problem = err.Error()
	case n < 0:
		problem = "should be a non-negative integer"
	case n > math.MaxInt32:
		problem = fmt.Sprintf("should be less than or equal to %d", math.MaxInt32)
	default:
		return nil
	}
	return field.ErrorList{field.Invalid(field.NewPath(path), n, problem)}
}
