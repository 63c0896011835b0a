package policy

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/google/cel-go/common/types"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission/plugin/cel"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"k8s.io/utils/ptr"
)

// failure is a validation that is false, or an expression that could not be evaluated.
type failure struct {
	// index is that of the validation.
	index   int
	message string
	reason  metav1.StatusReason
	// broken is set for errors, which the failure policy applies to.
	broken bool
	// ofAnnotation is set for errors in audit annotations. They deny whatever the binding's actions are.
	ofAnnotation bool
}

func broken(err error) []failure { return []failure{{message: err.Error(), broken: true}} }

// evaluate evaluates a validating policy, and returns its failures and audit annotations. The write must
// have its namespace and the invocation's view.
func evaluate(ctx context.Context, w *write, inv *invocation) ([]failure, map[string]string) {
	prog, err := inv.compile()
	if err != nil {
		return broken(err), nil
	}
	view := w.views[inv.kind]
	if prog.conditions != nil {
		if result := prog.conditions.Match(ctx, view, inv.params, w.authorizer); result.Error != nil {
			return broken(result.Error), nil
		} else if !result.Matches {
			return nil, nil
		}
	}
	request := cel.CreateAdmissionRequest(w.record, metav1.GroupVersionResource(inv.resource), metav1.GroupVersionKind(inv.kind))
	inputs := cel.OptionalVariableBindings{VersionedParams: inv.params, Authorizer: w.authorizer}
	results, budget, err := prog.validations.ForInput(ctx, view, request, inputs, w.namespace, celconfig.RuntimeCELCostBudget)
	if err != nil {
		return broken(err), nil
	}
	// What ends up in messages and logs must not reveal permissions.
	inputs.Authorizer = nil
	var failures []failure
	if slices.ContainsFunc(results, func(r cel.EvaluationResult) bool { return r.EvalResult != types.True }) {
		messages, _, err := prog.messages.ForInput(ctx, view, request, inputs, w.namespace, budget)
		failures = failuresOf(inv.validating.Validations, results, messages, err)
	}
	if results, _, err = prog.annotations.ForInput(ctx, view, request, inputs, w.namespace, celconfig.RuntimeCELCostBudget); err != nil {
		return broken(err), nil
	}
	annotations, errs := annotationsOf(inv.validating.AuditAnnotations, results)
	return append(failures, errs...), annotations
}

func failuresOf(validations []admissionv1.Validation, results, messages []cel.EvaluationResult, messagesErr error) []failure {
	var failures []failure
	for i, r := range results {
		switch v := &validations[i]; {
		case r.Error != nil:
			failures = append(failures, failure{index: i, message: r.Error.Error(), broken: true})
		case messagesErr != nil:
			failures = append(failures, failure{index: i, message: "failed messageExpression: " + messagesErr.Error(), broken: true})
		case r.EvalResult != types.True:
			failures = append(failures, failure{index: i, message: message(v, messages[i]), reason: ptr.Deref(v.Reason, "")})
		}
	}
	return failures
}

// message returns the first usable text of a validation's messageExpression, message and expression.
func message(v *admissionv1.Validation, computed cel.EvaluationResult) string {
	text := stringOf(computed)
	if len(text) > celconfig.MaxEvaluatedMessageExpressionSizeBytes || strings.Contains(text, "\n") {
		text = ""
	}
	return cmp.Or(text, strings.TrimSpace(v.Message), "failed expression: "+strings.TrimSpace(v.Expression))
}

// stringOf returns "" for results that are not strings.
func stringOf(r cel.EvaluationResult) string {
	s, _ := r.EvalResult.(types.String)
	return strings.TrimSpace(string(s))
}

func annotationsOf(list []admissionv1.AuditAnnotation, results []cel.EvaluationResult) (annotations map[string]string, failures []failure) {
	for i, r := range results {
		if r.Error != nil {
			failures = append(failures, failure{message: r.Error.Error(), broken: true, ofAnnotation: true})
		} else if value := stringOf(r); value != "" {
			if annotations == nil {
				annotations = map[string]string{}
			}
			annotations[list[i].Key] = value
		}
	}
	return annotations, failures
}
