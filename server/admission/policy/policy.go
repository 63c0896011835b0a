package policy

import (
	"errors"
	"sync"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission/plugin/cel"
	"k8s.io/apiserver/pkg/admission/plugin/policy/mutating/patch"
	"k8s.io/apiserver/pkg/admission/plugin/webhook/matchconditions"
	"k8s.io/utils/ptr"

	"skiff/server/admission/policyexpression"
)

// policy is one generation of a mutating or validating policy.
type policy struct {
	name          string
	ignoreFailure bool
	paramKind     *schema.GroupVersionKind
	match         *criteria
	compile       func() (*program, error)

	// validating is nil for a mutating policy.
	validating *admissionv1.ValidatingAdmissionPolicySpec
	// reinvoked is set if the reinvocationPolicy is IfNeeded.
	reinvoked bool
}

// program has the compiled expressions of a policy.
type program struct {
	// conditions is nil if there are none.
	conditions                         matchconditions.Matcher
	validations, messages, annotations cel.ConditionEvaluator
	mutations                          []patch.Patcher
}

// common has the fields that both kinds of policies have.
type common struct {
	failure    *admissionv1.FailurePolicyType
	paramKind  *admissionv1.ParamKind
	match      *admissionv1.MatchResources
	conditions []admissionv1.MatchCondition
	variables  []admissionv1.Variable
}

// newPolicy returns a policy whose other expressions are compiled by rest.
func newPolicy(name string, spec common, rest func(*policyexpression.Compiler, *program)) *policy {
	p := &policy{
		name: name, ignoreFailure: ptr.Deref(spec.failure, "") == admissionv1.Ignore,
		match: newCriteria(ptr.Deref(spec.match, admissionv1.MatchResources{})),
	}
	if k := spec.paramKind; k != nil {
		p.paramKind = new(schema.FromAPIVersionAndKind(k.APIVersion, k.Kind))
	}
	p.compile = sync.OnceValues(func() (*program, error) {
		c, err := policyexpression.NewCompiler(spec.paramKind != nil, len(spec.variables) > 0)
		if err != nil {
			return nil, err
		}
		for _, v := range spec.variables {
			_ = c.Define(v, true) // the expressions that use it fail
		}
		prog := &program{}
		if len(spec.conditions) > 0 {
			conditions := c.Compile(policyexpression.MatchCondition, texts(spec.conditions, func(c admissionv1.MatchCondition) string { return c.Expression })...)
			prog.conditions = matchconditions.NewMatcher(conditions, spec.failure, "policy", "validate", name)
		}
		rest(c, prog)
		return prog, nil
	})
	return p
}

func texts[T any](list []T, text func(T) string) []string {
	out := make([]string, len(list))
	for i := range list {
		out[i] = text(list[i])
	}
	return out
}

func newValidatingPolicy(obj *admissionv1.ValidatingAdmissionPolicy) *policy {
	s := &obj.Spec
	p := newPolicy(obj.Name, common{s.FailurePolicy, s.ParamKind, s.MatchConstraints, s.MatchConditions, s.Variables}, func(c *policyexpression.Compiler, prog *program) {
		prog.validations = c.Compile(policyexpression.Validation, texts(s.Validations, func(v admissionv1.Validation) string { return v.Expression })...)
		prog.messages = c.Compile(policyexpression.Message, texts(s.Validations, func(v admissionv1.Validation) string { return v.MessageExpression })...)
		prog.annotations = c.Compile(policyexpression.AuditAnnotation, texts(s.AuditAnnotations, func(a admissionv1.AuditAnnotation) string { return a.ValueExpression })...)
	})
	p.validating = s
	return p
}

func newMutatingPolicy(obj *admissionv1.MutatingAdmissionPolicy) *policy {
	s := &obj.Spec
	p := newPolicy(obj.Name, common{s.FailurePolicy, s.ParamKind, s.MatchConstraints, s.MatchConditions, s.Variables}, func(c *policyexpression.Compiler, prog *program) {
		for _, m := range s.Mutations {
			switch {
			case m.JSONPatch != nil:
				prog.mutations = append(prog.mutations, c.Patcher(policyexpression.JSONPatch, m.JSONPatch.Expression))
			case m.ApplyConfiguration != nil:
				prog.mutations = append(prog.mutations, c.Patcher(policyexpression.ApplyConfiguration, m.ApplyConfiguration.Expression))
			}
		}
	})
	p.reinvoked = s.ReinvocationPolicy == admissionv1.IfNeededReinvocationPolicy
	return p
}

// binding is one generation of a binding of either kind.
type binding struct {
	name, policyName string
	// match is nil if the binding applies wherever its policy does.
	match    *criteria
	paramRef *admissionv1.ParamRef
	actions  []admissionv1.ValidationAction
}

func newBinding(name, policyName string, match *admissionv1.MatchResources, ref *admissionv1.ParamRef) *binding {
	b := &binding{name: name, policyName: policyName, paramRef: ref}
	if match != nil {
		b.match = newCriteria(*match)
	}
	return b
}

func newValidatingBinding(obj *admissionv1.ValidatingAdmissionPolicyBinding) *binding {
	b := newBinding(obj.Name, obj.Spec.PolicyName, obj.Spec.MatchResources, obj.Spec.ParamRef)
	b.actions = obj.Spec.ValidationActions
	return b
}

func newMutatingBinding(obj *admissionv1.MutatingAdmissionPolicyBinding) *binding {
	return newBinding(obj.Name, obj.Spec.PolicyName, obj.Spec.MatchResources, obj.Spec.ParamRef)
}

// criteria are match resources with parsed selectors. They implement matching.MatchCriteria.
type criteria struct {
	resources           admissionv1.MatchResources
	namespaces, objects labels.Selector
	err                 error
}

func newCriteria(m admissionv1.MatchResources) *criteria {
	namespaces, namespacesErr := metav1.LabelSelectorAsSelector(m.NamespaceSelector)
	objects, objectsErr := metav1.LabelSelectorAsSelector(m.ObjectSelector)
	return &criteria{m, namespaces, objects, errors.Join(namespacesErr, objectsErr)}
}

func (c *criteria) GetMatchResources() admissionv1.MatchResources        { return c.resources }
func (c *criteria) GetParsedNamespaceSelector() (labels.Selector, error) { return c.namespaces, c.err }
func (c *criteria) GetParsedObjectSelector() (labels.Selector, error)    { return c.objects, c.err }
