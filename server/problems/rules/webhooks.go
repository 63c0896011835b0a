package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
	"skiff/internal/texts"
)

// WebhookFailing is also the name under which servers report failed calls, with CONFIGURATION/WEBHOOK as the instance.
const WebhookFailing = "WebhookFailing"

// nodeUpdates are the writes by which nodes become and stay Ready.
var nodeUpdates = health.Object{Kind: "updates of nodes"}

// webhooks finds admission webhooks that block writes because they do not answer.
func webhooks(c *Cluster) {
	for _, o := range c.Validating {
		for _, w := range o.Webhooks {
			checkWebhook(c, o, w)
		}
	}
	for _, o := range c.Mutating {
		for _, w := range o.Webhooks {
			checkWebhook(c, o, admissionv1.ValidatingWebhook{Name: w.Name, FailurePolicy: w.FailurePolicy, ClientConfig: w.ClientConfig, Rules: w.Rules})
		}
	}
}

func checkWebhook(c *Cluster, configuration object, w admissionv1.ValidatingWebhook) {
	var why string
	var pods []*pod
	for _, s := range c.Servers {
		if s.Reachable {
			why = cmp.Or(why, first(c.Boxes[s.ID].Problems, func(p health.Problem) bool {
				return p.Name == WebhookFailing && p.Instance == configuration.GetName()+"/"+w.Name
			}).Detail)
		}
	}
	if s := w.ClientConfig.Service; s != nil {
		service := health.Core("Service", s.Namespace, s.Name)
		if pods = c.selected(service); !c.isServed(service) && c.olderThan(moment, configuration.GetCreationTimestamp()) {
			why = service.String() + " has no ready endpoint"
		}
	}
	if why == "" || len(w.Rules) == 0 || ptr.Deref(w.FailurePolicy, "") == admissionv1.Ignore {
		return
	}
	var resources []string
	for _, r := range w.Rules {
		resources = append(resources, r.Resources...)
	}
	ref := workload.Ref(configuration)
	f := c.report(ref, metav1.Time{}, critical.Problem(WebhookFailing,
		fmt.Sprintf("the admission webhook %s does not answer, which blocks changes of %s", w.Name, texts.Some(resources, 3)),
		"bring it back; if it was uninstalled, delete the "+ref.String()).Quoting(why)).breaking(webhook(w.Name)).needingPods(pods)
	f.advises, f.Expected = true, c.areStarting(pods)
	if slices.ContainsFunc(resources, func(r string) bool {
		return r == "leases" || strings.HasPrefix(r, "nodes") || strings.HasPrefix(r, "*")
	}) {
		f.breaking(nodeUpdates)
	}
}
