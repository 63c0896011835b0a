// Package apps defines the resources of the API group apps: deployments, replica sets, stateful
// sets, daemon sets and controller revisions.
//
// Each kind has a file for its resource, defaults and preparation, and one for its validation.
// Package podspec validates pod templates.
package apps

import (
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// Group is the API group's name.
const Group = "apps"

// scaleKind is the kind that the scale subresources use.
var scaleKind = schema.GroupVersionKind{Group: "autoscaling", Version: "v1", Kind: "Scale"}

// newScale returns the Scale of an object. desired and current are replica counts.
func newScale(meta *metav1.ObjectMeta, selector *metav1.LabelSelector, desired *int32, current int32) (*autoscalingv1.Scale, error) {
	s, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		return nil, err
	}
	scale := &autoscalingv1.Scale{
		Name:              meta.Name,
		Namespace:         meta.Namespace,
		UID:               meta.UID,
		ResourceVersion:   meta.ResourceVersion,
		CreationTimestamp: meta.CreationTimestamp,
		Status:            autoscalingv1.ScaleStatus{Replicas: current, Selector: s.String()},
	}
	scale.Spec.Replicas = ptr.Deref(desired, scale.Spec.Replicas)
	return scale, nil
}

var templatePath = field.NewPath("spec", "template")
