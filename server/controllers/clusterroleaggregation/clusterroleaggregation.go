// Package clusterroleaggregation fills ClusterRoles that have an aggregation rule, such as admin,
// edit and view, with the rules of the ClusterRoles that the rule selects.
package clusterroleaggregation

import (
	"cmp"
	"context"
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"
	rbaclisters "k8s.io/client-go/listers/rbac/v1"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

// New returns the controller. Its keys are ClusterRole names.
func New(client kubernetes.Interface, f informers.Factory) reconcile.Controller {
	roles := f.ClusterRoles()
	r := &reconciler{client: client, roles: roles.Lister()}
	return reconcile.Controller{
		Name: "clusterrole-aggregation", Reconciler: r,
		Sources: []reconcile.Source{reconcile.Watch(roles.Informer(), func(old, new *rbacv1.ClusterRole, enqueue func(string)) {
			// Any change may affect any of the few aggregated roles.
			all, err := r.roles.List(labels.Everything())
			if err != nil {
				return
			}
			for _, a := range all {
				if a.AggregationRule != nil {
					enqueue(a.Name)
				}
			}
		})},
	}
}

type reconciler struct {
	client kubernetes.Interface
	roles  rbaclisters.ClusterRoleLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	role, err := r.roles.Get(key)
	if apierrors.IsNotFound(err) || err == nil && role.AggregationRule == nil {
		return reconcile.Result{}, nil
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	rules, err := r.aggregate([]rbacv1.PolicyRule{}, role, sets.New[string]())
	if err != nil || apiequality.Semantic.DeepEqual(rules, role.Rules) {
		return reconcile.Result{}, err
	}
	update := role.DeepCopy()
	update.Rules = rules
	_, err = r.client.RbacV1().ClusterRoles().Update(ctx, update, metav1.UpdateOptions{})
	return reconcile.Result{}, err
}

// aggregate appends the rules that a role selects. It follows the selectors of other aggregated roles and ignores the rules
// that they have now: in a cycle, those would be passed around forever, even after their source has been deleted.
func (r *reconciler) aggregate(rules []rbacv1.PolicyRule, role *rbacv1.ClusterRole, visited sets.Set[string]) ([]rbacv1.PolicyRule, error) {
	if visited.Has(role.Name) {
		return rules, nil
	}
	visited.Insert(role.Name)
	if role.AggregationRule == nil {
		for _, rule := range role.Rules {
			if !slices.ContainsFunc(rules, func(have rbacv1.PolicyRule) bool { return apiequality.Semantic.DeepEqual(have, rule) }) {
				rules = append(rules, rule)
			}
		}
		return rules, nil
	}
	for i := range role.AggregationRule.ClusterRoleSelectors {
		s, err := metav1.LabelSelectorAsSelector(&role.AggregationRule.ClusterRoleSelectors[i])
		if err != nil {
			return nil, err
		}
		found, err := r.roles.List(s)
		if err != nil {
			return nil, err
		}
		slices.SortFunc(found, func(a, b *rbacv1.ClusterRole) int { return cmp.Compare(a.Name, b.Name) })
		for _, f := range found {
			if rules, err = r.aggregate(rules, f, visited); err != nil {
				return nil, err
			}
		}
	}
	return rules, nil
}
