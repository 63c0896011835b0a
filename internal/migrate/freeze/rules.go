package freeze

import (
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/utils/ptr"
)

// webhookDomain is what users read when a write is refused.
const webhookDomain = "are-frozen-for-the-move.skiff.io"

// neededToStart reports whether k3s, or a pod network after a reboot, writes to a group that is not in client-go.
func neededToStart(group string) bool {
	return slices.Contains([]string{"apiextensions.k8s.io", "apiregistration.k8s.io", "k3s.cattle.io", "cilium.io", "crd.projectcalico.org"}, group)
}

// configuration returns the freeze of a cluster with these API groups. Rules cannot name exceptions, so they list what
// is frozen. What k3s needs to start and to keep pods running is not among it: leases, tokens, reviews, nodes, the status
// of pods, endpoints, RBAC, definitions, and the Secrets, ConfigMaps and Services of kube-system.
func configuration(o Owner, served []metav1.APIGroup) *admissionv1.ValidatingWebhookConfiguration {
	// Operators are frozen with their resources, including the status: they would fail over a database whose primary has moved.
	groups := []string{"apps", "autoscaling", "batch", "policy"}
	for _, g := range served {
		if !scheme.Scheme.IsGroupRegistered(g.Name) && !neededToStart(g.Name) {
			groups = append(groups, g.Name)
		}
	}
	core := []string{corev1.GroupName}
	write := []admissionv1.OperationType{admissionv1.Create, admissionv1.Update, admissionv1.Delete}
	remove := []admissionv1.OperationType{admissionv1.Delete}
	applications := webhook("applications",
		rule(write, groups, "*/*"),
		rule(write, core, "pods", "pods/binding", "bindings", "pods/eviction", "pods/ephemeralcontainers", "pods/resize",
			"replicationcontrollers", "replicationcontrollers/scale", "persistentvolumes", "persistentvolumeclaims"),
		rule(write, []string{"networking.k8s.io"}, "ingresses", "networkpolicies"),
		rule(write, []string{"storage.k8s.io"}, "volumeattachments"),
		rule(remove, core, "nodes", "namespaces"),
		rule(remove, []string{"apiextensions.k8s.io"}, "customresourcedefinitions"),
	)
	settings := webhook("settings", rule(write, core, "configmaps", "secrets", "services"))
	settings.NamespaceSelector = &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{
		{Key: corev1.LabelMetadataName, Operator: metav1.LabelSelectorOpNotIn, Values: []string{metav1.NamespaceSystem}},
	}}
	// An API server maintains the Service kubernetes.
	settings.ObjectSelector = &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{
		{Key: "provider", Operator: metav1.LabelSelectorOpNotIn, Values: []string{"kubernetes"}},
	}}
	return &admissionv1.ValidatingWebhookConfiguration{
		Name: Name, Annotations: map[string]string{
			nodeAnnotation: o.Node, idAnnotation: o.ID,
			"kubernetes.io/description": "This cluster is moving to Skiff. Without this object, k3s would start the applications that have moved a second time. `skiff migrate undo` on " + o.Node + " deletes it.",
		},
		Webhooks: []admissionv1.ValidatingWebhook{applications, settings},
	}
}

func webhook(what string, rules ...admissionv1.RuleWithOperations) admissionv1.ValidatingWebhook {
	return admissionv1.ValidatingWebhook{
		Name: what + "." + webhookDomain, Rules: rules,
		ClientConfig:  admissionv1.WebhookClientConfig{URL: new("https://127.0.0.1:0/")}, // nothing can listen on this port
		FailurePolicy: ptr.To(admissionv1.Fail), SideEffects: ptr.To(admissionv1.SideEffectClassNone),
		TimeoutSeconds: ptr.To[int32](1), AdmissionReviewVersions: []string{"v1"},
	}
}

func rule(operations []admissionv1.OperationType, groups []string, resources ...string) admissionv1.RuleWithOperations {
	return admissionv1.RuleWithOperations{Operations: operations, APIGroups: groups, APIVersions: []string{"*"}, Resources: resources}
}
