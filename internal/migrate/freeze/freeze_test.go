package freeze

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/admission/plugin/webhook/predicates/rules"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
)

// TestRules lets upstream's matcher judge.
func TestRules(t *testing.T) {
	var served []metav1.APIGroup
	for _, name := range []string{"", "coordination.k8s.io", "storage.k8s.io", "apiextensions.k8s.io", "k3s.cattle.io", "helm.cattle.io", "postgresql.cnpg.io", "gateway.networking.k8s.io"} {
		served = append(served, metav1.APIGroup{Name: name})
	}
	for request, want := range map[string]string{
		"CREATE pods": "applications", "DELETE pods": "applications", "CREATE pods/binding": "applications", "CREATE pods/eviction": "applications",
		"CREATE jobs.batch": "applications", "UPDATE deployments.apps/scale": "applications", "DELETE persistentvolumes": "applications",
		"DELETE nodes": "applications", "DELETE namespaces": "applications", "CREATE volumeattachments.storage.k8s.io": "applications",
		"UPDATE clusters.postgresql.cnpg.io/status": "applications", "CREATE helmcharts.helm.cattle.io": "applications",
		"UPDATE httproutes.gateway.networking.k8s.io": "applications", "DELETE customresourcedefinitions.apiextensions.k8s.io": "applications",
		"UPDATE secrets": "settings", "CREATE configmaps": "settings",

		"UPDATE pods/status": "", "CONNECT pods/exec": "", "CREATE nodes": "", "UPDATE nodes": "", "UPDATE nodes/status": "", "CREATE serviceaccounts/token": "",
		"UPDATE leases.coordination.k8s.io": "", "UPDATE csinodes.storage.k8s.io": "", "UPDATE addons.k3s.cattle.io": "", "UPDATE endpoints": "",
		"UPDATE customresourcedefinitions.apiextensions.k8s.io": "", "CREATE subjectaccessreviews.authorization.k8s.io": "", "CREATE events": "",
	} {
		operation, resource, _ := strings.Cut(request, " ")
		resource, sub, _ := strings.Cut(resource, "/")
		a := admission.NewAttributesRecord(nil, nil, schema.GroupVersionKind{}, "", "", schema.ParseGroupResource(resource).WithVersion("v1"), sub, admission.Operation(operation), nil, false, nil)
		got := ""
		for _, w := range configuration(Owner{}, served).Webhooks {
			for _, r := range w.Rules {
				if (&rules.Matcher{Rule: r, Attr: a}).Matches() {
					got, _, _ = strings.Cut(w.Name, ".")
				}
			}
		}
		if got != want {
			t.Errorf("%s is frozen by %q, want %q", request, got, want)
		}
	}
}

func answer(client *fake.Clientset, verb, resource string, err func() error) {
	client.PrependReactor(verb, resource, func(clienttesting.Action) (bool, runtime.Object, error) { return err() != nil, nil, err() })
}

func wantError(t *testing.T, what string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", what, err, want)
	}
}

func TestOneMoveAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client, a, b := t.Context(), fake.NewSimpleClientset(), Owner{"a", "1"}, Owner{"b", "2"}
		answer(client, "create", "configmaps", func() error { return errors.New("failed calling webhook settings." + webhookDomain) })
		wantError(t, "freeze", Freeze(ctx, client, a), "")
		wantError(t, "again", Freeze(ctx, client, a), "")
		wantError(t, "on another server", Freeze(ctx, client, b), `has begun on "a"`)
		wantError(t, "undo there", Thaw(ctx, client, b), "")
		wantError(t, "after that undo", Check(ctx, client, b), `has begun on "a"`)
		wantError(t, "without the journal", Check(ctx, client, Owner{"a", "3"}), ThawCommand)

		// It takes a while until k3s has its quorum, and one node does not return.
		start := time.Now()
		lost := &corev1.Node{Spec: corev1.NodeSpec{Taints: []corev1.Taint{{Key: corev1.TaintNodeUnreachable, TimeAdded: &metav1.Time{Time: start}}}}}
		wantError(t, "add a node", client.Tracker().Add(lost), "")
		answer(client, "*", "*", func() error {
			if time.Since(start) < time.Hour {
				return errors.New("no leader")
			}
			return nil
		})
		short, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		wantError(t, "without a quorum", Thaw(short, client, a), "again: no leader")
		wantError(t, "thaw", Thaw(ctx, client, a), "")
		if took := time.Since(start); took < time.Hour+returnTimeout {
			t.Errorf("thawed after %s, before the node could return", took)
		}
		wantError(t, "thaw again", Thaw(ctx, client, a), "")
		wantError(t, "afterwards", Check(ctx, client, b), "")
	})
}

func TestWithoutWebhooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := fake.NewSimpleClientset()
		client.PrependReactor("create", "configmaps", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, nil })
		wantError(t, "freeze", Freeze(t.Context(), client, Owner{"a", "1"}), "calls no webhooks")
	})
}
