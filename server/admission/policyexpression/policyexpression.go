// Package policyexpression compiles the CEL expressions of admission policies. The validation of a
// policy and the admission plugins share it, so that both accept the same expressions.
//
//	c, err := policyexpression.NewCompiler(hasParams, hasVariables)
//	c.Define(variable, stored)
//	validations := c.Compile(policyexpression.Validation, "variables.replicas < 5")
//
// CEL is initialized by the first call, because it takes several megabytes of memory.
package policyexpression

import (
	"fmt"
	"sync"

	celgo "github.com/google/cel-go/cel"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apiserver/pkg/admission/plugin/cel"
	"k8s.io/apiserver/pkg/admission/plugin/policy/mutating/patch"
	"k8s.io/apiserver/pkg/admission/plugin/webhook/matchconditions"
	apiservercel "k8s.io/apiserver/pkg/cel"
	"k8s.io/apiserver/pkg/cel/environment"
)

// Use is the place of an expression in a policy. It determines the expression's type and variables.
type Use int

// The places of expressions, other than variables.
const (
	MatchCondition Use = iota
	Validation
	Message
	AuditAnnotation
	ApplyConfiguration
	JSONPatch
)

func baseEnv() *environment.EnvSet {
	return environment.MustBaseEnvSet(environment.DefaultCompatibilityVersion())
}

// stateless compiles all expressions that cannot use variables.
var stateless = sync.OnceValue(func() cel.Compiler { return cel.NewCompiler(baseEnv()) })

// Compiler compiles the expressions of one policy. It is not safe for concurrent use.
type Compiler struct {
	hasParams bool
	// composited is nil if the policy has no variables. It is expensive.
	composited *cel.CompositedCompiler
}

// NewCompiler returns a compiler for a policy with or without a paramKind and variables.
func NewCompiler(hasParams, hasVariables bool) (*Compiler, error) {
	c := &Compiler{hasParams: hasParams}
	if !hasVariables {
		return c, nil
	}
	var err error
	if c.composited, err = cel.NewCompositedCompiler(baseEnv()); err != nil {
		return nil, fmt.Errorf("initialize CEL: %w", err)
	}
	return c, nil
}

// mode returns the environment for an expression. One that is already stored may use features that
// new ones may not use yet.
func mode(stored bool) environment.Type {
	if stored {
		return environment.StoredExpressions
	}
	return environment.NewExpressions
}

func (c *Compiler) declarations(use Use) cel.OptionalVariableDeclarations {
	return cel.OptionalVariableDeclarations{HasParams: c.hasParams, HasAuthorizer: use != Message, HasPatchTypes: use == ApplyConfiguration || use == JSONPatch}
}

// Define makes a variable available to later expressions, and returns its compile error. If there is
// one, evaluating the variable fails.
func (c *Compiler) Define(v admissionv1.Variable, stored bool) *apiservercel.Error {
	return c.composited.CompileAndStoreVariable(variable(v), c.declarations(Validation), mode(stored)).Error
}

// Check returns the compile error of an expression, nil if it is valid.
func (c *Compiler) Check(use Use, text string, stored bool) *apiservercel.Error {
	return c.compile(use, text, stored).Error
}

func (c *Compiler) compile(use Use, text string, stored bool) cel.CompilationResult {
	if c.composited == nil || use == MatchCondition {
		return stateless().CompileCELExpression(accessor(use, text), c.declarations(use), mode(stored))
	}
	return c.composited.CompileCELExpression(accessor(use, text), c.declarations(use), mode(stored))
}

// Compile returns the evaluator for a list of stored expressions. Those that do not compile fail when
// they are evaluated. Empty ones have an empty result.
func (c *Compiler) Compile(use Use, texts ...string) cel.ConditionEvaluator {
	list := make([]cel.ExpressionAccessor, len(texts))
	results := make([]cel.CompilationResult, len(texts))
	for i, text := range texts {
		switch {
		case text == "":
		case c.composited == nil || use == MatchCondition:
			results[i] = c.compile(use, text, true)
		default:
			list[i] = accessor(use, text)
		}
	}
	if c.composited == nil || use == MatchCondition {
		return cel.NewCondition(results)
	}
	return c.composited.CompileCondition(list, c.declarations(use), environment.StoredExpressions)
}

// Patcher returns the patcher for a stored expression that is an ApplyConfiguration or a JSONPatch.
func (c *Compiler) Patcher(use Use, text string) patch.Patcher {
	var e cel.MutatingEvaluator
	if c.composited == nil {
		e = cel.NewMutatingEvaluator(c.compile(use, text, true))
	} else {
		e = withVariables{c.composited.CompileMutatingEvaluator(accessor(use, text), c.declarations(use), environment.StoredExpressions), c.composited}
	}
	if use == JSONPatch {
		return patch.NewJSONPatcher(e)
	}
	return patch.NewApplyConfigurationPatcher(e)
}

func accessor(use Use, text string) cel.ExpressionAccessor {
	switch use {
	case MatchCondition:
		return &matchconditions.MatchCondition{Expression: text}
	case Message:
		return expression{text, []*celgo.Type{celgo.StringType}}
	case AuditAnnotation:
		return expression{text, []*celgo.Type{celgo.StringType, celgo.NullType}}
	case ApplyConfiguration:
		return &patch.ApplyConfigurationCondition{Expression: text}
	case JSONPatch:
		return &patch.JSONPatchCondition{Expression: text}
	}
	return expression{text, []*celgo.Type{celgo.BoolType}}
}
