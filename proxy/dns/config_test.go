package dns

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"skiff/internal/kube/informers"
	"skiff/internal/protocol/clusterinfo"
	"skiff/internal/protocol/dnsconfig"
)

var itself = []netip.Addr{netip.MustParseAddr("10.43.0.10")}

func configMap(data map[string]string) *corev1.ConfigMap {
	return &corev1.ConfigMap{Namespace: clusterinfo.Namespace, Name: clusterinfo.DNSName, Data: data}
}

func TestWhoIsAsked(t *testing.T) {
	h := &handler{hostServers: func() []string { return []string{"box"} }}
	type data = map[string]string
	for _, tc := range []struct {
		data, custom data
		name, want   string
	}{
		{nil, nil, "example.com.", "[{box false }]"},
		{data{"upstream": "192.0.2.53"}, nil, "example.com.", "[{192.0.2.53:53 false }]"},
		{data{"stub-domains": "corp 10.1.0.1\nlab.corp 10.1.0.2"}, nil, "a.lab.corp.", "[{10.1.0.2:53 false }]"},
		{data{"stub-domains": "corp 10.1.0.1\nlab.corp 10.1.0.2"}, nil, "corp.", "[{10.1.0.1:53 false }]"},
		{data{"stub-domains": "corp 10.1.0.1"}, nil, "xcorp.", "[{box false }]"},
		{nil, data{"a.server": "corp:53 {\ncache 30\nforward . 10.1.0.1:5353 { force_tcp }\n}"}, "a.corp.", "[{10.1.0.1:5353 true }]"},
		{nil, data{"a.override": "forward corp 10.1.0.1\nforward . tls://192.0.2.53 {\ntls_servername dns.example\n}"}, "xcorp.", "[{192.0.2.53:853 false dns.example}]"},
		{data{"upstream": "192.0.2.53"}, data{"a.server": "corp {\nforward . /etc/resolv.conf\n}"}, "a.corp.", "[{box false }]"},
		{nil, data{"a.server": "corp {\nforward . 10.43.0.10\n}"}, "a.corp.", "[{box false }]"},
	} {
		s, mistakes := dnsconfig.Parse(tc.data, tc.custom, itself)
		h.settings.Store(&s)
		if got := fmt.Sprint(h.serversFor(tc.name)); got != tc.want || len(mistakes) > 0 {
			t.Errorf("%v %v: servers for %s are %s, want %s (%v)", tc.data, tc.custom, tc.name, got, tc.want, mistakes)
		}
	}
}

func TestConfigIsFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := fake.NewClientset()
		informer := informers.NewConfigMap(clients, clusterinfo.Namespace, clusterinfo.DNSName)
		s := newServer(t, Config{Domain: "cluster.local", Source: nothing{}, ConfigMap: informer})
		asked := 0
		s.handler.cache.put(question{name: "kept.", qtype: dns.TypeA, qclass: dns.ClassINET}, &dns.Msg{
			Answer: []dns.RR{&dns.A{Hdr: header("kept.", dns.TypeA), A: []byte{192, 0, 2, 1}}},
		})
		s.handler.hostServers = func() []string { asked++; return nil }
		answer := func(name string, qtype uint16) string {
			synctest.Wait()
			m := s.handler.respond(new(dns.Msg).SetQuestion(name, qtype), netip.Addr{})
			if len(m.Answer) == 0 {
				return dns.RcodeToString[m.Rcode]
			}
			return fmt.Sprint(m.Answer[0])
		}
		want := func(name string, qtype uint16, want string) {
			t.Helper()
			if got := answer(name, qtype); got != want {
				t.Errorf("%s: %q, want %q", name, got, want)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		var run sync.WaitGroup
		run.Go(func() { informer.RunWithContext(ctx) })
		want("nas.home.", dns.TypeA, "SERVFAIL")
		want("kept.", dns.TypeA, "kept.\t5\tIN\tA\t192.0.2.1")

		maps := clients.CoreV1().ConfigMaps(clusterinfo.Namespace)
		cm, err := maps.Create(ctx, configMap(map[string]string{"hosts": "192.168.1.5 nas.home"}), metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		want("Nas.home.", dns.TypeA, "Nas.home.\t5\tIN\tA\t192.168.1.5")
		want("nas.home.", dns.TypeAAAA, "NOERROR")
		want("5.1.168.192.in-addr.arpa.", dns.TypePTR, "5.1.168.192.in-addr.arpa.\t5\tIN\tPTR\tnas.home.")
		want("kept.", dns.TypeA, "SERVFAIL") // the cache was cleared

		cm.Data["hosts"] = "192.168.1.6 nas.home"
		if _, err := maps.Update(ctx, cm, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
		want("nas.home.", dns.TypeA, "nas.home.\t5\tIN\tA\t192.168.1.6")
		if err := maps.Delete(ctx, clusterinfo.DNSName, metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		want("nas.home.", dns.TypeA, "SERVFAIL")
		cancel()
		run.Wait()
	})
}

// outside has one service of type ExternalName.
type outside struct{ nothing }

func (outside) Service(_, name string) *corev1.Service {
	return &corev1.Service{
		Namespace: "default", Name: name,
		Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: "nas.home"},
	}
}

func TestExternalNameIsLookedUpInHosts(t *testing.T) {
	s := newServer(t, Config{Domain: "cluster.local", Source: outside{}})
	s.handler.hostServers = func() []string { return nil }
	s.configure(map[string]string{"hosts": "192.168.1.5 nas.home *.lab"})
	m := s.handler.respond(new(dns.Msg).SetQuestion("files.default.svc.cluster.local.", dns.TypeA), netip.Addr{})
	if len(m.Answer) != 2 || m.Answer[1].String() != "nas.home.\t5\tIN\tA\t192.168.1.5" {
		t.Errorf("answer %v", m.Answer)
	}
}

// TestConfigThatCannotBeFollowed checks that New fails if the informer has stopped.
func TestConfigThatCannotBeFollowed(t *testing.T) {
	informer := informers.NewConfigMap(fake.NewClientset(), clusterinfo.Namespace, clusterinfo.DNSName)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	informer.RunWithContext(ctx)
	if _, err := New(Config{Domain: "cluster.local", Source: nothing{}, ConfigMap: informer}); err == nil {
		t.Error("no error")
	}
}

func TestSilentServersAreAskedLast(t *testing.T) {
	now := time.Unix(1000, 0)
	f := &forwarder{now: func() time.Time { return now }, unresponsive: map[dnsconfig.Server]time.Time{}}
	servers := []dnsconfig.Server{{Address: "a"}, {Address: "b"}, {Address: "c"}}
	want := func(order string) {
		t.Helper()
		var got []string
		for _, s := range f.order(servers) {
			got = append(got, s.Address)
		}
		if fmt.Sprint(got) != order {
			t.Errorf("order %s, want %s", got, order)
		}
	}
	want("[a b c]")
	f.markUnresponsive(servers[0])
	want("[b c a]")
	now = now.Add(time.Second)
	f.markUnresponsive(servers[1])
	want("[c a b]")
	f.markResponsive(servers[1])
	want("[b c a]")
	now = now.Add(unresponsiveFor)
	want("[a b c]")
}
