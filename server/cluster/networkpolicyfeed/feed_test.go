package networkpolicyfeed

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"skiff/internal/protocol/networkpolicy"
	"skiff/server/controllers/reconcile/controllertest"
)

type noDefinitions struct{}

func (noDefinitions) ServedVersion(context.Context, schema.GroupResource) (string, error) {
	return "", nil
}
func (noDefinitions) Notify(context.Context, string, func()) {}
func (noDefinitions) Policies(context.Context) ([]schema.GroupResource, error) {
	return nil, nil
}

// cluster is a running feed, and the copy of a client.
type cluster struct {
	*testing.T
	controllertest.Env
	feed *Feed
	stop func()
	copy networkpolicy.Update
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{T: t, Env: controllertest.NewEnv(t)}
	c.feed = New(Config{Informers: c.Informers, Definitions: noDefinitions{}, IsServer: func(node string) bool { return node == "server" }})
	ctx, cancel := context.WithCancel(t.Context())
	c.Informers.Start(ctx)
	var running sync.WaitGroup
	running.Go(func() { c.must(nil, c.feed.Run(ctx)) })
	c.stop = func() { cancel(); running.Wait(); c.Informers.Shutdown() }
	t.Cleanup(c.stop)
	return c
}

func (c *cluster) must(_ any, err error) {
	if err != nil {
		c.Error(err)
	}
}

func (c *cluster) get(wait bool) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	c.feed.ServeHTTP(w, httptest.NewRequest(http.MethodGet, fmt.Sprintf("/?since=%s&wait=%t", c.copy.Version, wait), nil))
	return w
}

// expect gets an update, and compares its keys. Those of removed objects begin with a minus.
func (c *cluster) expect(full bool, want string) {
	c.Helper()
	synctest.Wait()
	body := c.get(false).Body
	c.copy = networkpolicy.Update{}
	c.must(nil, json.Unmarshal(body.Bytes(), &c.copy))
	var keys []string
	for _, key := range slices.Sorted(maps.Keys(c.copy.Objects)) {
		keys = append(keys, map[bool]string{true: "-"}[string(c.copy.Objects[key]) == "null"]+key)
	}
	if got := strings.Join(keys, " "); got != want || c.copy.Full != full {
		c.Errorf("got %q with full %t, want %q with %t", got, c.copy.Full, want, full)
	}
}

// putPod creates or replaces a pod with an address.
func (c *cluster) putPod(name string, change func(*corev1.Pod)) {
	pod := &corev1.Pod{Name: name, Status: corev1.PodStatus{PodIPs: []corev1.PodIP{{IP: "10.42.0.5"}}}}
	change(pod)
	_, _ = c.Client.CoreV1().Pods("shop").Create(c.Context(), pod, metav1.CreateOptions{}) // it may exist
	c.must(c.Client.CoreV1().Pods("shop").UpdateStatus(c.Context(), pod, metav1.UpdateOptions{}))
}

func (c *cluster) addPolicy() {
	c.must(c.Client.NetworkingV1().NetworkPolicies("shop").Create(c.Context(), &networkingv1.NetworkPolicy{Name: "p"}, metav1.CreateOptions{}))
}

func TestFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.putPod("web", func(*corev1.Pod) {})
		c.putPod("host", func(p *corev1.Pod) { p.Spec.HostNetwork = true })
		c.expect(true, "") // nodes learn nothing about pods without a policy
		c.addPolicy()
		c.expect(false, "dns networkpolicies/shop/p pods/shop/web")

		c.putPod("web", func(p *corev1.Pod) { p.Status.Message = "irrelevant" })
		c.expect(false, "")
		c.putPod("web", func(p *corev1.Pod) { p.Status.Phase = corev1.PodSucceeded })
		c.expect(false, "-pods/shop/web")

		for node, hasAddress := range map[string]bool{"server": true, "agent": false} {
			c.putPod(node, func(p *corev1.Pod) {
				p.Spec.NodeName, p.Annotations = node, map[string]string{corev1.MirrorPodAnnotationKey: "hash"}
			})
			if c.expect(false, "pods/shop/"+node); strings.Contains(string(c.copy.Objects["pods/shop/"+node]), "10.42.0.5") != hasAddress {
				t.Errorf("the static pod on the %s is %s", node, c.copy.Objects["pods/shop/"+node])
			}
		}

		c.must(nil, c.Client.NetworkingV1().NetworkPolicies("shop").Delete(t.Context(), "p", metav1.DeleteOptions{}))
		c.expect(true, "")
		c.addPolicy()
		c.expect(false, "dns networkpolicies/shop/p pods/shop/agent pods/shop/server")
	})
}

func TestWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.expect(true, "")
		responses := make(chan *httptest.ResponseRecorder, maxRequests)
		for range maxRequests {
			go func() { responses <- c.get(true) }()
		}
		if synctest.Wait(); len(responses) > 0 || c.get(true).Code != http.StatusTooManyRequests {
			t.Fatal("requests do not wait, or are not limited")
		}
		c.addPolicy()
		for range maxRequests {
			if body := (<-responses).Body.String(); !strings.Contains(body, "networkpolicies/shop/p") {
				t.Errorf("the response is %s", body)
			}
		}
		if c.stop(); c.get(false).Code != http.StatusServiceUnavailable {
			t.Error("a feed that has stopped still responds")
		}
	})
}

func TestHistory(t *testing.T) {
	l := newChangeLog()
	first, _ := l.since("")
	for n := range 3 * history {
		before, _ := l.since(first.Version + "invalid")
		l.append(map[string]json.RawMessage{"key": fmt.Append(nil, n)})
		if u, _ := l.since(before.Version); u.Full || string(u.Objects["key"]) != fmt.Sprint(n) {
			t.Fatalf("change %d: %+v", n, u)
		}
	}
	if u, _ := l.since(first.Version); !u.Full || len(l.recent) > 2*history {
		t.Errorf("full is %t, with %d changes in memory", u.Full, len(l.recent))
	}
}

func TestClusterPolicies(t *testing.T) {
	const denyAll = `[{"action":"deny"}]`
	for _, tt := range []struct{ rule, want string }{
		{`{action: Allow, to: [{networks: [10.0.0.0/8]}], ports: [{portNumber: {protocol: UDP, port: 53}}, {portRange: {start: 1, end: 9}}, {namedPort: web}]}`,
			`[{"action":"allow","peers":[{"cidr":"10.0.0.0/8"}],"ports":[{"protocol":17,"first":53,"last":53},{"protocol":6,"first":1,"last":9},{"name":"web"}]}]`},
		{`{action: Accept, to: [{nodes: {}}], protocols: [{sctp: {destinationPort: {range: {start: 1, end: 9}}}}, {tcp: {}}]}`,
			`[{"action":"allow","peers":[{"nodes":{}}],"ports":[{"protocol":132,"first":1,"last":9},{"protocol":6,"last":65535}]}]`},
		{`{action: Pass, to: [{pods: {podSelector: {matchLabels: {a: b}}}}]}`, `[{"action":"pass","peers":[{"pods":{"pods":{"matchLabels":{"a":"b"}}}}]}]`},
		// What is not understood fails closed.
		{`{action: Allow, to: [{domainNames: [example.com]}]}`, `null`},
		{`{action: Pass, to: [{domainNames: [example.com]}]}`, denyAll},
		{`{action: Deny, to: [{namespaces: {matchExpressions: [{key: a, operator: Like}]}}]}`, denyAll},
		{`{action: Deny, to: [{namespaces: {}}], ports: [{portRange: {start: 9, end: 1}}]}`, denyAll},
		{`{action: Allow, to: [{namespaces: {}}], ports: [{portNumber: {protocol: ICMP, port: 8}}]}`, `null`},
	} {
		var p clusterPolicy
		if err := yaml.Unmarshal([]byte("spec: {subject: {namespaces: {}}, egress: ["+tt.rule+"]}"), &p); err != nil {
			t.Fatal(err)
		}
		warned := false
		o, _ := p.convert("AdminNetworkPolicy", func(string) { warned = true })
		if warned != (tt.want == denyAll || tt.want == "null") {
			t.Errorf("%s: warned is %t", tt.rule, warned)
		}
		if got, _ := json.Marshal(o.Policy.Rules[networkpolicy.Egress]); string(got) != tt.want {
			t.Errorf("%s:\ngot  %s\nwant %s", tt.rule, got, tt.want)
		}
	}
}
