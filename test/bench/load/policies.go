package load

import (
	"context"
	"fmt"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"skiff/test/bench/compare"
)

var policyCounts = []int{1, 10, 100, 1000}

// policies measures one client's creates with increasing numbers of ValidatingAdmissionPolicies, all of
// which apply to them.
func (c *Client) policies(ctx context.Context) error {
	const namespace = "policies"
	if err := c.newNamespace(ctx, namespace); err != nil {
		return err
	}
	create := func(ctx context.Context, mode string) error {
		object := &corev1.ConfigMap{GenerateName: "of-", Data: map[string]string{"mode": mode}}
		_, err := c.admin.CoreV1().ConfigMaps(namespace).Create(ctx, object, metav1.CreateOptions{})
		return err
	}
	made := 0
	for _, n := range policyCounts {
		for ; made < n; made++ {
			if err := c.newPolicy(ctx, namespace, policyName(made)); err != nil {
				return err
			}
		}
		err := wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, patience, true, func(ctx context.Context) (bool, error) {
			err := create(ctx, policyName(n-1))
			return err != nil && strings.Contains(err.Error(), policyName(n-1)), ctx.Err()
		})
		if err != nil {
			return fmt.Errorf("the last of %d policies denies nothing: %w", n, err)
		}
		time.Sleep(settle)
		for range windows {
			begin, requests := time.Now(), 0
			for ; time.Since(begin) < window; requests++ {
				if err := create(ctx, "allowed"); err != nil {
					return err
				}
			}
			s := compare.Series{Group: "Admission policies", Name: "time of a create", Unit: "ms", Of: "policies"}
			c.add(s, n, milliseconds(time.Since(begin))/float64(requests))
		}
	}
	return nil
}

func policyName(i int) string { return fmt.Sprintf("policy-%04d", i) }

// newPolicy creates and binds a policy that denies config maps whose mode is the name of the policy.
func (c *Client) newPolicy(ctx context.Context, namespace, name string) error {
	policy := &admissionv1.ValidatingAdmissionPolicy{Name: name}
	policy.Spec.Validations = []admissionv1.Validation{{Expression: fmt.Sprintf("!has(object.data.mode) || object.data.mode != %q", name)}}
	policy.Spec.MatchConstraints = &admissionv1.MatchResources{
		NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: namespace}},
		ResourceRules: []admissionv1.NamedRuleWithOperations{{
			Operations: []admissionv1.OperationType{admissionv1.Create},
			APIGroups:  []string{""}, APIVersions: []string{"v1"}, Resources: []string{"configmaps"}}},
	}
	api := c.admin.AdmissionregistrationV1()
	if _, err := api.ValidatingAdmissionPolicies().Create(ctx, policy, metav1.CreateOptions{}); err != nil {
		return err
	}
	_, err := api.ValidatingAdmissionPolicyBindings().Create(ctx, &admissionv1.ValidatingAdmissionPolicyBinding{
		ObjectMeta: policy.ObjectMeta,
		Spec:       admissionv1.ValidatingAdmissionPolicyBindingSpec{PolicyName: name, ValidationActions: []admissionv1.ValidationAction{admissionv1.Deny}},
	}, metav1.CreateOptions{})
	return err
}
