package policy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apiserver/pkg/audit"

	"skiff/server/admission"
)

const (
	failureAnnotation = "validation.policy.admission.k8s.io/validation_failure"
	// maxAuditedFailures and maxAnnotationBytes are upstream's limits for audit events.
	maxAuditedFailures = 50
	maxAnnotationBytes = 10 << 10
)

// Validating is the plugin ValidatingAdmissionPolicy.
type Validating struct{ plugin }

// NewValidating returns the plugin.
func NewValidating(cfg Config) *Validating {
	c := cfg.Client.AdmissionregistrationV1()
	return &Validating{newPlugin(cfg, &source{
		policies: newObjects(cfg.Informers.ValidatingAdmissionPolicies().Informer(), c.ValidatingAdmissionPolicies().List, newValidatingPolicy),
		bindings: newObjects(cfg.Informers.ValidatingAdmissionPolicyBindings().Informer(), c.ValidatingAdmissionPolicyBindings().List, newValidatingBinding),
	})}
}

// Name implements admission.Plugin.
func (*Validating) Name() string { return "ValidatingAdmissionPolicy" }

// Validate implements admission.Validator. It evaluates all policies, for their warnings and audit
// annotations, and returns the first denial.
func (v *Validating) Validate(ctx context.Context, a *admission.Attributes) error {
	var r verdict
	err := v.each(ctx, a, func(w *write, inv *invocation) error { return v.validate(ctx, w, inv, &r) })
	r.annotate(ctx)
	if err != nil {
		return err
	}
	return r.denial
}

func (v *Validating) validate(ctx context.Context, w *write, inv *invocation, r *verdict) error {
	if inv.err == nil {
		if _, err := w.namespaceObject(ctx); err != nil {
			return err
		}
		if _, err := w.as(inv.kind); err != nil {
			inv.err = fmt.Errorf("failed to configure binding: %w", err)
		}
	}
	if inv.err != nil {
		// As in upstream, the binding's actions do not apply to a mistake in the configuration.
		if !inv.ignoreFailure {
			r.deny(w, inv, failure{message: inv.err.Error()})
		}
		return nil
	}
	begin := time.Now()
	failures, annotations := evaluate(ctx, w, inv)
	took := time.Since(begin)
	for _, f := range failures {
		if f.broken && inv.ignoreFailure {
			v.Metrics.validated(inv, took, f, "allow")
			continue
		}
		actions := inv.binding.actions
		if f.ofAnnotation {
			actions = []admissionv1.ValidationAction{admissionv1.Deny}
		}
		for _, action := range actions {
			r.act(w, inv, f, action)
			v.Metrics.validated(inv, took, f, strings.ToLower(string(action)))
		}
	}
	for key, value := range annotations {
		r.collect(inv.name+"/"+key, value[:min(len(value), maxAnnotationBytes)])
	}
	return nil
}

// verdict collects the results of all policies for a write.
type verdict struct {
	denial  error
	audited []auditedFailure
	// annotations has the distinct values of each key, because a policy can have several bindings.
	annotations map[string][]string
}

// auditedFailure is an element of the value of failureAnnotation.
type auditedFailure struct {
	Message           string                         `json:"message"`
	Policy            string                         `json:"policy"`
	Binding           string                         `json:"binding"`
	ExpressionIndex   int                            `json:"expressionIndex"`
	ValidationActions []admissionv1.ValidationAction `json:"validationActions"`
}

func (r *verdict) act(w *write, inv *invocation, f failure, action admissionv1.ValidationAction) {
	switch action {
	case admissionv1.Deny:
		r.deny(w, inv, f)
	case admissionv1.Warn:
		w.AddWarning(fmt.Sprintf("Validation failed for ValidatingAdmissionPolicy '%s' with binding '%s': %s", inv.name, inv.binding.name, f.message))
	case admissionv1.Audit:
		if len(r.audited) < maxAuditedFailures {
			r.audited = append(r.audited, auditedFailure{f.message, inv.name, inv.binding.name, f.index, inv.binding.actions})
		}
	}
}

func (r *verdict) deny(w *write, inv *invocation, f failure) {
	if r.denial != nil {
		return
	}
	who := "'" + inv.name + "'"
	if inv.binding != nil {
		who += " with binding '" + inv.binding.name + "'"
	}
	message := fmt.Sprintf("ValidatingAdmissionPolicy %s denied request: %s", who, f.message)
	status := forbidden(w.Attributes, message)
	switch status.Reason = f.reason; f.reason {
	case metav1.StatusReasonForbidden:
	case metav1.StatusReasonRequestEntityTooLarge:
		status.Code = http.StatusRequestEntityTooLarge
	default:
		status.Reason, status.Code = metav1.StatusReasonInvalid, http.StatusUnprocessableEntity
	}
	status.Details.Causes = []metav1.StatusCause{{Message: message}}
	r.denial = &apierrors.StatusError{ErrStatus: status}
}

// forbidden returns the status that rejects a write.
func forbidden(a *admission.Attributes, message string) metav1.Status {
	err, _ := errors.AsType[*apierrors.StatusError](a.Forbidden(errors.New(message)))
	return err.ErrStatus
}

func (r *verdict) collect(key, value string) {
	if r.annotations == nil {
		r.annotations = map[string][]string{}
	}
	if !slices.Contains(r.annotations[key], value) {
		r.annotations[key] = append(r.annotations[key], value)
	}
}

// annotate adds the results to the request's audit event.
func (r *verdict) annotate(ctx context.Context) {
	for key, values := range r.annotations {
		audit.AddAuditAnnotation(ctx, key, strings.Join(values, ", "))
	}
	if r.audited == nil {
		return
	}
	if value, err := json.Marshal(r.audited); err == nil {
		audit.AddAuditAnnotation(ctx, failureAnnotation, string(value))
	}
}
