package dns

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"github.com/rogpeppe/go-internal/txtar"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	"sigs.k8s.io/yaml"

	"skiff/internal/kube/informers"
	"skiff/internal/protocol/dnsconfig"
)

func sourceWithNodes(t *testing.T) Source {
	objects := []runtime.Object{&corev1.Service{Namespace: "default", Name: "web", Spec: corev1.ServiceSpec{ClusterIPs: []string{"10.43.0.20"}}}}
	for name, addresses := range map[string][]string{
		"one": {"192.0.2.11", "2001:db8::11"}, "no-rack.example": {"192.0.2.12"}, "github.com": {"192.0.2.13"}, "no-site.com.lan": {"192.0.2.14"},
	} {
		node := &corev1.Node{Name: name}
		for _, a := range addresses {
			node.Status.Addresses = append(node.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: a})
		}
		objects = append(objects, node)
	}
	factory := informers.New(fake.NewClientset(objects...), informers.Options{})
	source, err := NewSource(factory, "box")
	if factory.Start(t.Context()); err != nil || factory.WaitForCacheSync(t.Context()) != nil {
		t.Fatal("no source: ", err)
	}
	return source
}

// brief returns the first values of the records, or else the response code.
func brief(resp *dns.Msg) string {
	var values []string
	for _, rr := range resp.Answer {
		values = append(values, dns.Field(rr, 1))
	}
	return cmp.Or(strings.Join(values, " "), dns.RcodeToString[resp.Rcode])
}

func TestSettings(t *testing.T) {
	archive, err := txtar.ParseFile("testdata/settings.txtar")
	if err != nil {
		t.Fatal(err)
	}
	upstream := startUpstream(t, func(w dns.ResponseWriter, req *dns.Msg) {
		if strings.HasPrefix(req.Question[0].Name, "no-") {
			_ = w.WriteMsg(new(dns.Msg).SetRcode(req, dns.RcodeNameError))
			return
		}
		example(w, req)
	})
	source, table := sourceWithNodes(t), dnsconfig.Table{Domains: []string{"home.example"}}
	for _, name := range []string{"wiki.local", "wiki.home.example", "*.apps.home.example", "git.dev.home.example"} {
		table.Names = append(table.Names, dnsconfig.Name{Name: name, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.80")}})
	}
	for _, c := range archive.Files {
		s := newServer(t, Config{Domain: "cluster.local", Source: source})
		s.handler.hostServers, s.handler.searchDomains = func() []string { return []string{upstream} }, func() []string { return []string{"lan."} }
		lines := strings.Split(strings.TrimSpace(string(c.Data)), "\n")
		first := slices.IndexFunc(lines, func(line string) bool { return line[0] == '?' })
		if table.Custom = map[string]string{}; first > 0 {
			if err := yaml.Unmarshal([]byte(strings.Join(lines[:first], "\n")), &table.Custom); err != nil {
				t.Fatal(err)
			}
		}
		s.configure(map[string]string{"hosts": table.Custom["hosts"]})
		delete(table.Custom, "hosts")
		s.SetTable(table)
		if _, mistakes := dnsconfig.Parse(s.data, s.custom, nil); len(mistakes) > 0 {
			t.Errorf("%s: %v", c.Name, mistakes)
		}
		for _, line := range lines[first:] {
			question, want, _ := strings.Cut(line, " = ")
			words := append(strings.Fields(question), "A")
			req := new(dns.Msg).SetQuestion(words[1]+".", dns.StringToType[words[2]])
			resp := respondWith(req, netip.Addr{}, map[string]func(query) *dns.Msg{"?": s.handler.resolve, "!": s.handler.resolveForLAN}[words[0]])
			if brief(resp) != want || resp.RecursionAvailable != (words[0] == "?") || len(resp.Answer) > 0 && resp.Answer[0].Header().Name != req.Question[0].Name {
				t.Errorf("%s: %s:\n%v", c.Name, line, resp)
			}
		}
	}
}

func TestNamesOfTenants(t *testing.T) {
	s := newServer(t, Config{Domain: "cluster.local", Source: sourceWithNodes(t)})
	s.handler.searchDomains = func() []string { return []string{"lan."} }
	table := dnsconfig.Table{Domains: []string{"lan"}}
	for name, tenant := range map[string]bool{"github.com.lan": true, "*.lan": true, "git.dev.lan": false} {
		table.Names = append(table.Names, dnsconfig.Name{Name: name, Tenant: tenant, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.80")}})
	}
	s.SetTable(table)
	for name, want := range map[string]bool{"github.com.lan.": false, "one.lan.": false, "wiki.lan.": true, "git.dev.lan.": true} {
		if got := s.handler.addressesOf(name); got != nil != want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestNodesWithoutUpstream(t *testing.T) {
	s := newServer(t, Config{Domain: "cluster.local", Source: sourceWithNodes(t), ResolvConf: "testdata/missing"})
	for _, tc := range []struct {
		name  string
		qtype uint16
		want  string
	}{{"no-rack.example.", dns.TypeA, "192.0.2.12"}, {"11.2.0.192.in-addr.arpa.", dns.TypePTR, "one."}} {
		if got := brief(s.handler.respond(new(dns.Msg).SetQuestion(tc.name, tc.qtype), netip.Addr{})); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
	if list := s.Problems(); len(list) != 1 || list[0].Name != "DNSSettingIgnored" {
		t.Errorf("problems: %v", list)
	}
}

func TestForwardOverTLS(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate, which is for example.com
	defer web.Close()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: web.TLS.Certificates})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go (&dns.Server{Listener: listener, Handler: dns.HandlerFunc(example)}).ActivateAndServe()
	f := newForwarder()
	f.tls().RootCAs = x509.NewCertPool()
	f.tls().RootCAs.AddCert(web.Certificate())
	for name, works := range map[string]bool{"example.com": true, "other.example": false} {
		_, err := f.ask(t.Context(), new(dns.Msg).SetQuestion("a.example.", dns.TypeA), []dnsconfig.Server{{Address: listener.Addr().String(), TLSName: name}})
		if (err == nil) != works {
			t.Errorf("as %s: %v", name, err)
		}
	}
}

func TestPortInUseIsAProblem(t *testing.T) {
	other, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	s := newServer(t, Config{Domain: "cluster.local", Listen: []netip.Addr{netip.MustParseAddr("127.0.0.1")}, Source: nothing{}})
	s.port = uint16(other.LocalAddr().(*net.UDPAddr).Port)
	run(t, s)
	if list := s.Problems(); len(list) != 1 || list[0].Name != "DNSPortInUse" {
		t.Errorf("problems: %v", list)
	}
}
