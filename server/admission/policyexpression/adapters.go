package policyexpression

import (
	"context"

	celgo "github.com/google/cel-go/cel"
	admissionv1 "k8s.io/api/admission/v1"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/admission/plugin/cel"
)

// expression implements cel.ExpressionAccessor.
type expression struct {
	text    string
	returns []*celgo.Type
}

func (e expression) GetExpression() string      { return e.text }
func (e expression) ReturnTypes() []*celgo.Type { return e.returns }

// variable implements cel.NamedExpressionAccessor.
type variable admissionregistrationv1.Variable

func (v variable) GetName() string          { return v.Name }
func (v variable) GetExpression() string    { return v.Expression }
func (variable) ReturnTypes() []*celgo.Type { return []*celgo.Type{celgo.AnyType} }

// withVariables evaluates a mutation with the policy's variables. Upstream's evaluator expects them in
// the context.
type withVariables struct {
	cel.MutatingEvaluator
	compiler *cel.CompositedCompiler
}

// ForInput implements cel.MutatingEvaluator.
func (w withVariables) ForInput(ctx context.Context, attrs *admission.VersionedAttributes, request *admissionv1.AdmissionRequest,
	inputs cel.OptionalVariableBindings, namespace *corev1.Namespace, budget int64,
) (cel.EvaluationResult, int64, error) {
	return w.MutatingEvaluator.ForInput(w.compiler.CreateContext(ctx), attrs, request, inputs, namespace, budget)
}
