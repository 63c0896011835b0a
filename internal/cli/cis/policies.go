package cis

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

var policies = []control{
	{"5.3.1", "network policies are enforced", policyEnforcement},
	{"5.3.2", "each namespace has network policies", networkPolicies},
	{"5.4.1", "Secrets are files, not variables", eachContainer("no pod has a Secret in its environment", "mount the Secrets as files", func(_ *corev1.Pod, c *corev1.Container) bool {
		return slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.ValueFrom != nil && e.ValueFrom.SecretKeyRef != nil }) ||
			slices.ContainsFunc(c.EnvFrom, func(e corev1.EnvFromSource) bool { return e.SecretRef != nil })
	})},
	{"5.4.2", "external storage of Secrets", func(context.Context, *Target) finding {
		return warn("Secrets are kept in the cluster's store", "consider an external secret store, if you run one")
	}},
	{"5.5.1", "where images come from", imageWebhooks},
	{"5.6.1", "namespaces separate applications", ownNamespaces},
	{"5.6.2", "seccomp profile of pods", seccomp},
	{"5.6.3", "pods have a security context", eachContainer("each container has a security context", "give them a securityContext", func(p *corev1.Pod, c *corev1.Container) bool {
		s := p.Spec.SecurityContext
		return c.SecurityContext == nil && (s == nil || s.RunAsNonRoot == nil && s.RunAsUser == nil && s.SeccompProfile == nil)
	})},
	{"5.6.4", "the namespace default is not used", func(_ context.Context, t *Target) finding {
		return t.eachPod("no pod runs there", "give them a namespace of their own", func(p *corev1.Pod) bool { return p.Namespace == metav1.NamespaceDefault })
	}},
}

func policyEnforcement(_ context.Context, t *Target) finding {
	disabled, _, err := t.flag("disable")
	if err != nil {
		return unknown(err)
	}
	if strings.Contains(disabled, "network-policy") {
		return warn("the server runs with --disable network-policy", "make sure that another component enforces them")
	}
	return pass("the nodes enforce them")
}

func networkPolicies(ctx context.Context, t *Target) finding {
	namespaces, err := t.namespaces()
	if err != nil {
		return unknown(err)
	}
	list, err := t.Client.NetworkingV1().NetworkPolicies("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return unknown(err)
	}
	for _, p := range list.Items {
		namespaces = slices.DeleteFunc(slices.Clone(namespaces), func(ns string) bool { return ns == p.Namespace })
	}
	if len(namespaces) == 0 {
		return pass("each has one")
	}
	return fail("none in "+some(namespaces), "write one for each that denies unwanted traffic")
}

// imageWebhooks looks for webhooks that validate pods.
func imageWebhooks(ctx context.Context, t *Target) finding {
	list, err := t.Client.AdmissionregistrationV1().ValidatingWebhookConfigurations().List(ctx, metav1.ListOptions{})
	if err != nil {
		return unknown(err)
	}
	var names []string
	for _, c := range list.Items {
		for _, w := range c.Webhooks {
			for _, r := range w.Rules {
				if has(r.Resources, "pods") {
					names = append(names, w.Name)
				}
			}
		}
	}
	if len(names) == 0 {
		return warn("no webhook validates pods", "install one that verifies signatures, if your images are signed")
	}
	return warn("these webhooks validate pods: "+some(names), "check that one of them verifies images")
}

func ownNamespaces(_ context.Context, t *Target) finding {
	namespaces, err := t.namespaces()
	if err != nil {
		return unknown(err)
	}
	own := slices.DeleteFunc(slices.Clone(namespaces), func(ns string) bool { return ns == metav1.NamespaceDefault })
	if len(own) == 0 {
		return warn("there is none besides default", "create one for each application or team")
	}
	return pass("there are %s", strings.TrimSpace(some(own)))
}

func seccomp(ctx context.Context, t *Target) finding {
	if value, ok, err := t.flag("seccomp-default"); err == nil && ok && value == "true" {
		return pass("pods without one get the runtime's default")
	}
	return eachContainer("each pod has one", "set seccompProfile: {type: RuntimeDefault} in them", func(p *corev1.Pod, c *corev1.Container) bool {
		return (p.Spec.SecurityContext == nil || p.Spec.SecurityContext.SeccompProfile == nil) && (c.SecurityContext == nil || c.SecurityContext.SeccompProfile == nil)
	})(ctx, t)
}
