package admissionregistration

import (
	"context"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/cel"

	"skiff/server/admission/policyexpression"
)

// expression is an expression of a policy.
type expression struct {
	path *field.Path
	text string
	use  policyexpression.Use
	// variable is set instead of use for the expression of a variable.
	variable *admissionv1.Variable
}

// sharedExpressions returns the expressions that both kinds of policies have.
func sharedExpressions(conditions []admissionv1.MatchCondition, variables []admissionv1.Variable) []expression {
	var list []expression
	if len(conditions) <= maxMatchConditions {
		for i, c := range conditions {
			list = append(list, expression{path: field.NewPath("spec", "matchConditions").Index(i).Child("expression"), text: strings.TrimSpace(c.Expression), use: policyexpression.MatchCondition})
		}
	}
	for i, v := range variables {
		list = append(list, expression{path: field.NewPath("spec", "variables").Index(i).Child("expression"), text: v.Expression, variable: &variables[i]})
	}
	return list
}

func validatingExpressions(s *admissionv1.ValidatingAdmissionPolicySpec) []expression {
	list := sharedExpressions(s.MatchConditions, s.Variables)
	for i, v := range s.Validations {
		path := field.NewPath("spec", "validations").Index(i)
		list = append(list,
			expression{path: path.Child("expression"), text: v.Expression, use: policyexpression.Validation},
			expression{path: path.Child("messageExpression"), text: v.MessageExpression, use: policyexpression.Message})
	}
	for i, a := range s.AuditAnnotations {
		if len(strings.TrimSpace(a.ValueExpression)) <= maxAuditExpressionLength {
			list = append(list, expression{path: field.NewPath("spec", "auditAnnotations").Index(i).Child("valueExpression"), text: a.ValueExpression, use: policyexpression.AuditAnnotation})
		}
	}
	return list
}

func mutatingExpressions(s *admissionv1.MutatingAdmissionPolicySpec) []expression {
	list := sharedExpressions(s.MatchConditions, s.Variables)
	for i, m := range s.Mutations {
		switch path := field.NewPath("spec", "mutations").Index(i); {
		case m.PatchType == admissionv1.PatchTypeJSONPatch && m.JSONPatch != nil:
			list = append(list, expression{path: path.Child("jsonPatch", "expression"), text: strings.TrimSpace(m.JSONPatch.Expression), use: policyexpression.JSONPatch})
		case m.PatchType == admissionv1.PatchTypeApplyConfiguration && m.ApplyConfiguration != nil:
			list = append(list, expression{path: path.Child("applyConfiguration", "expression"), text: strings.TrimSpace(m.ApplyConfiguration.Expression), use: policyexpression.ApplyConfiguration})
		}
	}
	return list
}

// compileExpressions checks that the expressions of a policy compile. old are those of the stored policy.
func compileExpressions(ctx context.Context, list, old []expression, hasParams, hasVariables bool) field.ErrorList {
	c, err := policyexpression.NewCompiler(hasParams, hasVariables)
	if err != nil {
		return field.ErrorList{field.InternalError(field.NewPath("spec"), err)}
	}
	stored := sets.New[string]()
	for _, e := range old {
		stored.Insert(e.text)
	}
	var errs field.ErrorList
	for _, e := range list {
		var err *cel.Error
		switch {
		case ctx.Err() != nil:
			return append(errs, field.InternalError(e.path, ctx.Err()))
		case strings.TrimSpace(e.text) == "": // reported with the other fields, if it is required
		case e.variable != nil:
			err = c.Define(*e.variable, stored.Has(e.text))
		default:
			err = c.Check(e.use, e.text, stored.Has(e.text))
		}
		switch {
		case err == nil:
		case err.Type == cel.ErrorTypeInvalid:
			errs = append(errs, field.Invalid(e.path, e.text, err.Detail))
		default:
			errs = append(errs, field.InternalError(e.path, err))
		}
	}
	return errs
}
