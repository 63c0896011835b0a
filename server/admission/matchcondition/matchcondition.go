// Package matchcondition compiles the CEL match conditions of webhooks. Validation of a
// configuration and the webhook plugin share it, so that both accept the same expressions.
package matchcondition

import (
	"sync"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apiserver/pkg/admission/plugin/cel"
	"k8s.io/apiserver/pkg/admission/plugin/webhook/matchconditions"
	apiservercel "k8s.io/apiserver/pkg/cel"
	"k8s.io/apiserver/pkg/cel/environment"
)

// compiler is created on first use, because it takes several megabytes of memory.
var compiler = sync.OnceValue(func() cel.Compiler {
	return cel.NewCompiler(environment.MustBaseEnvSet(environment.DefaultCompatibilityVersion()))
})

// variables are the optional variables that expressions may use, in addition to object, oldObject
// and request.
var variables = cel.OptionalVariableDeclarations{HasAuthorizer: true}

// Check returns the compile error of an expression, nil if it is valid. Expressions that are
// already stored may use features that new ones may not use yet.
func Check(expression string, stored bool) *apiservercel.Error {
	mode := environment.NewExpressions
	if stored {
		mode = environment.StoredExpressions
	}
	return compiler().CompileCELExpression(&matchconditions.MatchCondition{Expression: expression}, variables, mode).Error
}

// Compile returns a matcher for a webhook's match conditions. kind is the kind of webhook in
// metrics. If a condition does not compile, each match returns an error.
func Compile(webhook, kind string, conditions []admissionv1.MatchCondition, policy admissionv1.FailurePolicyType) matchconditions.Matcher {
	results := make([]cel.CompilationResult, len(conditions))
	for i, c := range conditions {
		condition := &matchconditions.MatchCondition{Name: c.Name, Expression: c.Expression}
		results[i] = compiler().CompileCELExpression(condition, variables, environment.StoredExpressions)
	}
	return matchconditions.NewMatcher(cel.NewCondition(results), &policy, "webhook", kind, webhook)
}
