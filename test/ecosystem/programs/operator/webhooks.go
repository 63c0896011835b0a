package main

import (
	"cmp"
	"context"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
	"sigs.k8s.io/controller-runtime/pkg/webhook/conversion"
)

func addWebhooks(manager ctrl.Manager) error {
	converter := conversion.NewHubSpokeConverter(&signV1{}, conversion.NewSpokeConverter(&signV1alpha1{}, toV1alpha1, toV1))
	return ctrl.NewWebhookManagedBy(manager, &signV1{}).WithDefaulter(rules{}).WithValidator(rules{}).WithConverter(converter).Complete()
}

func toV1alpha1(_ context.Context, in *signV1, out *signV1alpha1) error {
	out.ObjectMeta, out.Status = in.ObjectMeta, in.Status
	out.Spec.Message = in.Spec.Color + ": " + in.Spec.Text
	return nil
}

func toV1(_ context.Context, in *signV1alpha1, out *signV1) error {
	out.ObjectMeta, out.Status = in.ObjectMeta, in.Status
	out.Spec.Color, out.Spec.Text, _ = strings.Cut(in.Spec.Message, ": ")
	return nil
}

// rules are the defaults and the validation of signs.
type rules struct{}

func (rules) Default(_ context.Context, s *signV1) error {
	s.Spec.Color = cmp.Or(s.Spec.Color, "white")
	return nil
}

func (rules) ValidateCreate(_ context.Context, s *signV1) (admission.Warnings, error) {
	if s.Spec.Color == "yellow" {
		return admission.Warnings{"yellow is hard to read"}, nil
	}
	return nil, nil
}

func (rules) ValidateUpdate(_ context.Context, old, s *signV1) (admission.Warnings, error) {
	if s.Spec.Color != old.Spec.Color {
		return nil, apierrors.NewInvalid(v1.WithKind("Sign").GroupKind(), s.Name, field.ErrorList{field.Forbidden(field.NewPath("spec", "color"), "the paint is dry")})
	}
	return nil, nil
}

func (rules) ValidateDelete(context.Context, *signV1) (admission.Warnings, error) { return nil, nil }
