package main

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

var (
	v1alpha1 = schema.GroupVersion{Group: "skiff.example", Version: "v1alpha1"}
	v1       = schema.GroupVersion{Group: "skiff.example", Version: "v1"}
)

// sign is a Sign in one of its versions, which only differ in their specs. A spec has no pointers.
type sign[Spec any] struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitzero"`
	Spec              Spec   `json:"spec"`
	Status            status `json:"status,omitzero"`
}

type (
	signV1alpha1 = sign[specV1alpha1]
	signV1       = sign[specV1]
)

type specV1alpha1 struct {
	// Message is "COLOR: TEXT".
	Message string `json:"message"`
}

type specV1 struct {
	Text  string `json:"text"`
	Color string `json:"color,omitempty"`
}

type status struct {
	// Painter is the pod that has last reconciled the sign.
	Painter    string             `json:"painter,omitempty"`
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

func (s *sign[Spec]) DeepCopyObject() runtime.Object {
	out := *s
	s.ObjectMeta.DeepCopyInto(&out.ObjectMeta)
	out.Status.Conditions = slices.Clone(s.Status.Conditions)
	return &out
}

type signList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitzero"`
	Items           []signV1 `json:"items"`
}

func (l *signList) DeepCopyObject() runtime.Object {
	out := &signList{TypeMeta: l.TypeMeta, ListMeta: *l.ListMeta.DeepCopy()}
	for _, item := range l.Items {
		out.Items = append(out.Items, *item.DeepCopyObject().(*signV1))
	}
	return out
}

func addToScheme(scheme *runtime.Scheme) {
	scheme.AddKnownTypeWithName(v1alpha1.WithKind("Sign"), &signV1alpha1{})
	scheme.AddKnownTypeWithName(v1.WithKind("Sign"), &signV1{})
	scheme.AddKnownTypeWithName(v1.WithKind("SignList"), &signList{})
	metav1.AddToGroupVersion(scheme, v1)
}
