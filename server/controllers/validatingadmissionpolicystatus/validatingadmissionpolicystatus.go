// Package validatingadmissionpolicystatus checks the expressions of each ValidatingAdmissionPolicy
// against the schemas of the kinds that it matches, and writes the warnings to its status. They do not
// affect how the policy is enforced.
package validatingadmissionpolicystatus

import (
	"context"
	"fmt"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	apiservercel "k8s.io/apiserver/pkg/cel"
	"k8s.io/client-go/kubernetes"
	listers "k8s.io/client-go/listers/admissionregistration/v1"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/admission/policyexpression"
	"skiff/server/controllers/reconcile"
)

// New returns the controller. Its keys are the names of policies.
func New(client kubernetes.Interface, f informers.Factory, clk clock.PassiveClock) reconcile.Controller {
	policies := f.ValidatingAdmissionPolicies()
	return reconcile.Controller{
		Name:       "validatingadmissionpolicy-status",
		Reconciler: &reconciler{client: client, policies: policies.Lister(), types: &types{client: client.Discovery(), clock: clk}},
		Sources: []reconcile.Source{reconcile.Watch(policies.Informer(), func(_, new *admissionv1.ValidatingAdmissionPolicy, enqueue func(string)) {
			if new != nil && !isChecked(new) {
				enqueue(new.Name)
			}
		})},
	}
}

func isChecked(p *admissionv1.ValidatingAdmissionPolicy) bool {
	return p.Status.ObservedGeneration >= p.Generation
}

type reconciler struct {
	client   kubernetes.Interface
	policies listers.ValidatingAdmissionPolicyLister
	// types needs no lock, because there is one worker.
	types *types
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	policy, err := r.policies.Get(key)
	if apierrors.IsNotFound(err) || err == nil && isChecked(policy) {
		return reconcile.Result{RequeueAfter: r.types.expire()}, nil
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	warnings, err := r.check(ctx, &policy.Spec)
	if err != nil {
		return reconcile.Result{}, err
	}
	policy = policy.DeepCopy()
	policy.Status.ObservedGeneration, policy.Status.TypeChecking = policy.Generation, &admissionv1.TypeChecking{ExpressionWarnings: warnings}
	_, err = r.client.AdmissionregistrationV1().ValidatingAdmissionPolicies().UpdateStatus(ctx, policy, metav1.UpdateOptions{})
	return reconcile.Result{RequeueAfter: r.types.expire()}, reconcile.IgnoreNotFound(err)
}

// checker checks expressions for one kind of objects.
type checker struct {
	kind schema.GroupVersionKind
	*policyexpression.TypeChecker
}

func (r *reconciler) check(ctx context.Context, spec *admissionv1.ValidatingAdmissionPolicySpec) ([]admissionv1.ExpressionWarning, error) {
	checkers, err := r.checkers(ctx, spec)
	if err != nil {
		return nil, err
	}
	var warnings []admissionv1.ExpressionWarning
	check := func(index int, field, text string) {
		var problems []string
		for _, c := range checkers {
			if problem := c.Check(text); problem != "" {
				problems = append(problems, fmt.Sprintf("%v: %s\n", c.kind, problem))
			}
		}
		if problems != nil {
			warnings = append(warnings, admissionv1.ExpressionWarning{FieldRef: fmt.Sprintf("spec.validations[%d].%s", index, field), Warning: strings.Join(problems, "\n")})
		}
	}
	for i, v := range spec.Validations {
		if check(i, "expression", v.Expression); v.MessageExpression != "" {
			check(i, "messageExpression", v.MessageExpression)
		}
	}
	return warnings, nil
}

// checkers returns a checker for each kind that the policy names and that has a schema.
func (r *reconciler) checkers(ctx context.Context, spec *admissionv1.ValidatingAdmissionPolicySpec) ([]checker, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	kinds, err := r.types.kinds(ctx, spec.MatchConstraints)
	if err != nil {
		return nil, err
	}
	var params *apiservercel.DeclType
	if k := spec.ParamKind; k != nil {
		if params, err = r.types.of(ctx, schema.FromAPIVersionAndKind(k.APIVersion, k.Kind)); err != nil {
			return nil, err
		}
	}
	var checkers []checker
	for _, kind := range kinds {
		object, err := r.types.of(ctx, kind)
		if err != nil {
			return nil, err
		}
		if object == nil {
			continue
		}
		c, err := policyexpression.NewTypeChecker(spec, object, params)
		if err != nil {
			return nil, fmt.Errorf("check the types for %s: %w", kind, err)
		}
		checkers = append(checkers, checker{kind, c})
	}
	return checkers, nil
}
