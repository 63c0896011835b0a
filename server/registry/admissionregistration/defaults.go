package admissionregistration

import (
	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/defaults"
)

func defaultValidatingWebhook(w *admissionv1.ValidatingWebhook) {
	defaultWebhook(&w.FailurePolicy, &w.MatchPolicy, &w.NamespaceSelector, &w.ObjectSelector, &w.TimeoutSeconds)
	defaultClientConfig(&w.ClientConfig)
	defaultRules(w.Rules)
}

func defaultMutatingWebhook(w *admissionv1.MutatingWebhook) {
	defaultWebhook(&w.FailurePolicy, &w.MatchPolicy, &w.NamespaceSelector, &w.ObjectSelector, &w.TimeoutSeconds)
	defaults.Set(&w.ReinvocationPolicy, admissionv1.NeverReinvocationPolicy)
	defaultClientConfig(&w.ClientConfig)
	defaultRules(w.Rules)
}

// defaultWebhook sets the defaults that both kinds of webhooks share.
func defaultWebhook(failure **admissionv1.FailurePolicyType, match **admissionv1.MatchPolicyType, namespaces, objects **metav1.LabelSelector, timeout **int32) {
	defaults.Set(failure, admissionv1.Fail)
	defaults.Set(match, admissionv1.Equivalent)
	defaults.Set(namespaces, metav1.LabelSelector{})
	defaults.Set(objects, metav1.LabelSelector{})
	defaults.Set(timeout, 10)
}

func defaultClientConfig(c *admissionv1.WebhookClientConfig) {
	if c.Service != nil {
		defaults.Set(&c.Service.Port, 443)
	}
}

func defaultRules(rules []admissionv1.RuleWithOperations) {
	for i := range rules {
		defaults.Set(&rules[i].Scope, admissionv1.AllScopes)
	}
}

func defaultMatchResources(m *admissionv1.MatchResources) {
	if m == nil {
		return
	}
	defaults.Set(&m.MatchPolicy, admissionv1.Equivalent)
	defaults.Set(&m.NamespaceSelector, metav1.LabelSelector{})
	defaults.Set(&m.ObjectSelector, metav1.LabelSelector{})
	for _, rules := range [][]admissionv1.NamedRuleWithOperations{m.ResourceRules, m.ExcludeResourceRules} {
		for i := range rules {
			defaults.Set(&rules[i].Scope, admissionv1.AllScopes)
		}
	}
}
