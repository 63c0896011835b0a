package policyexpression

import (
	"fmt"

	celgo "github.com/google/cel-go/cel"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apiserver/pkg/admission/plugin/cel"
	apiservercel "k8s.io/apiserver/pkg/cel"
	"k8s.io/apiserver/pkg/cel/environment"
	"k8s.io/apiserver/pkg/cel/library"
)

// TypeChecker checks expressions against the types of one kind of objects and parameters. When a policy
// is enforced, their types are dynamic.
type TypeChecker struct{ env *celgo.Env }

// NewTypeChecker returns a checker for the expressions of a policy. A nil type is dynamic; others must
// have names.
func NewTypeChecker(policy *admissionv1.ValidatingAdmissionPolicySpec, object, params *apiservercel.DeclType) (*TypeChecker, error) {
	options := environment.VersionedOptions{IntroducedVersion: version.MajorMinor(1, 0), EnvOptions: []celgo.EnvOption{
		celgo.Variable(cel.AuthorizerVarName, library.AuthorizerType), celgo.Variable(cel.RequestResourceAuthorizerVarName, library.ResourceCheckType),
	}}
	declare := func(t *apiservercel.DeclType, names ...string) {
		celType := celgo.DynType
		if t != nil {
			celType, options.DeclTypes = t.CelType(), append(options.DeclTypes, t)
		}
		for _, name := range names {
			options.EnvOptions = append(options.EnvOptions, celgo.Variable(name, celType))
		}
	}
	declare(cel.BuildNamespaceType(), cel.NamespaceVarName)
	declare(cel.BuildRequestType(), cel.RequestVarName)
	declare(object, cel.ObjectVarName, cel.OldObjectVarName)
	if policy.ParamKind != nil {
		declare(params, cel.ParamsVarName)
	}
	envs, err := baseEnv().Extend(options)
	if err != nil {
		return nil, fmt.Errorf("declare the types: %w", err)
	}
	compiler, err := cel.NewCompositedCompilerForTypeChecking(envs)
	if err != nil {
		return nil, fmt.Errorf("declare the variables: %w", err)
	}
	c := &TypeChecker{}
	if c.env, err = compiler.Env(environment.StoredExpressions); err != nil {
		return nil, fmt.Errorf("declare the variables: %w", err)
	}
	compiler.Compiler = typesOnly{c.env}
	for _, v := range policy.Variables {
		compiler.CompileAndStoreVariable(variable(v), cel.OptionalVariableDeclarations{}, environment.StoredExpressions)
	}
	return c, nil
}

// Check returns the problems of an expression, "" if there are none.
func (c *TypeChecker) Check(text string) string {
	if _, issues := c.env.Compile(text); issues.Err() != nil {
		return issues.String()
	}
	return ""
}

// typesOnly finds the types of variables, without creating programs.
type typesOnly struct{ env *celgo.Env }

// CompileCELExpression implements cel.Compiler.
func (t typesOnly) CompileCELExpression(e cel.ExpressionAccessor, _ cel.OptionalVariableDeclarations, _ environment.Type) cel.CompilationResult {
	ast, issues := t.env.Compile(e.GetExpression())
	if issues.Err() != nil {
		return cel.CompilationResult{} // the variable is dynamic
	}
	return cel.CompilationResult{OutputType: ast.OutputType()}
}
