package dns

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/rogpeppe/go-internal/txtar"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/json"

	"skiff/test/freeport"
)

// intended are the queries, as "NAME TYPE" in lower case, that Skiff answers differently on purpose.
var intended = []struct{ queries, why string }{
	{`\.local\. soa$`, "a name that does not exist has no SOA record either; CoreDNS only says so for other types"},
	{`\.arpa\. soa$`, "the cluster only has the addresses of services and endpoints, and not the whole reverse zone"},
	{`^refused\.`, "a refusal of the next server concerns Skiff, and not its client"},
	{`^(in|out)\.default\.`, "a CNAME record answers queries of all types (RFC 1034, section 3.6.2)"},
	{`^early\.default\.`, "CoreDNS relies on the controller, which reports such endpoints as ready"},
	{`^_[^ ]* (a|aaaa)$`, "names of ports only have SRV records (DNS specification, section 2.3.2)"},
	{`^(10-42-0-\d|db-0)[^ ]* srv$`, "names of endpoints and pods only have addresses"},
	{`^((default\.)?(svc|pod)|dns-version)\.cluster\.local\. `, "the name exists, although it has no records of this type"},
	{`^cluster\.local\. (txt|ns)$`, "the zone exists, and its server is this one"},
}

// TestLikeCoreDNS sends the same random queries to Skiff's server and to CoreDNS, which have the same
// services and the same upstream server, and compares the responses, except for intended differences.
// SKIFF_COREDNS is the path of the program test/oracle/coredns; `make oracle` builds it.
func TestLikeCoreDNS(t *testing.T) {
	program := os.Getenv("SKIFF_COREDNS")
	if program == "" {
		t.Skip("SKIFF_COREDNS is not set, run make oracle")
	}
	archive, err := txtar.ParseFile("testdata/zone.txtar")
	if err != nil {
		t.Fatal(err)
	}
	objects := decode(t, archive.Files[0].Data)
	upstream := startStream(t, manyAnswers)
	ours := serveUpstream(t, upstream, objects...)
	theirs := startCoreDNS(t, program, apiServer(t, objects), upstream)

	random := rand.New(rand.NewPCG(1, 2))
	reported := map[string]bool{}
	differs := make([]bool, len(intended))
queries:
	for range 6000 {
		req := randomQuery(random)
		network := []string{"udp", "udp", "tcp"}[random.IntN(3)]
		got, want := summary(t, network, ours, req), summary(t, network, theirs, req)
		kind := strings.ToLower(req.Question[0].Name + " " + dns.TypeToString[req.Question[0].Qtype])
		if got == want || reported[kind] {
			continue
		}
		for i, d := range intended {
			if regexp.MustCompile(d.queries).MatchString(kind) {
				differs[i] = true
				continue queries
			}
		}
		reported[kind] = true
		t.Errorf("over %s:%v\nSkiff:\n%s\nCoreDNS:\n%s", network, req, got, want)
	}
	for i, d := range intended {
		if !differs[i] {
			t.Errorf("the difference no longer exists: %s", d.why)
		}
	}
}

// randomQuery returns a query with random flags and options for one of the names that mean something to
// the cluster or to manyAnswers.
func randomQuery(random *rand.Rand) *dns.Msg {
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	name := pick("web", "db", "early", "empty", "out", "in", "none", "db-0.db", "db-2.db", "10-42-0-6.db", "_http._tcp.web", "_dns._udp.web", "_sql._tcp.db", "_sql._udp.db", "x.web") +
		pick(".default", ".default", ".default", ".missing") + ".svc.cluster.local."
	if random.IntN(2) == 0 {
		name = pick("cluster.local.", "svc.cluster.local.", "default.svc.cluster.local.", "missing.svc.cluster.local.", "pod.cluster.local.", "default.pod.cluster.local.",
			"10-42-0-5.default.pod.cluster.local.", "words.default.pod.cluster.local.", "dns-version.cluster.local.",
			"20.0.43.10.in-addr.arpa.", "5.0.42.10.in-addr.arpa.", "6.0.42.10.in-addr.arpa.", "1.2.0.192.in-addr.arpa.", "x.in-addr.arpa.",
			"plain.test.", "nxdomain.test.", "nodata.test.", "servfail.test.", "refused.test.", "notimp.test.", "alias.test.", "long.test.", "options.test.", "signed.test.",
			"example.com.default.svc.cluster.local.", "example.com.svc.cluster.local.", "example.com.cluster.local.")
	}
	if random.IntN(4) == 0 {
		name = strings.ToUpper(name[:1]) + name[1:]
	}
	types := []uint16{dns.TypeA, dns.TypeA, dns.TypeAAAA, dns.TypeSRV, dns.TypePTR, dns.TypeTXT, dns.TypeMX, dns.TypeNS, dns.TypeSOA, dns.TypeCNAME, dns.TypeHTTPS}
	req := new(dns.Msg).SetQuestion(name, types[random.IntN(len(types))])
	req.CheckingDisabled, req.AuthenticatedData = random.IntN(4) == 0, random.IntN(4) == 0
	if random.IntN(2) == 0 {
		req.SetEdns0([]uint16{0, 512, 1232, 4096}[random.IntN(4)], random.IntN(3) == 0)
		switch opt := req.IsEdns0(); random.IntN(4) {
		case 0:
			opt.Option = append(opt.Option, &dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: fmt.Sprintf("%016x", random.Uint64())})
		case 1:
			opt.Option = append(opt.Option, &dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: 1, SourceNetmask: 24, Address: net.IPv4(192, 0, 2, 0)})
		}
	}
	return req
}

// manyAnswers is an upstream server whose names say what it answers.
func manyAnswers(w dns.ResponseWriter, req *dns.Msg) {
	q := req.Question[0]
	resp := new(dns.Msg).SetReply(req)
	resp.RecursionAvailable = true
	hdr := func(name string, t uint16) dns.RR_Header {
		return dns.RR_Header{Name: name, Rrtype: t, Class: dns.ClassINET, Ttl: 600}
	}
	address := func(name string, last int) {
		if q.Qtype == dns.TypeA {
			resp.Answer = append(resp.Answer, &dns.A{Hdr: hdr(name, dns.TypeA), A: net.IPv4(192, 0, 2, byte(last))})
		}
	}
	if opt := req.IsEdns0(); opt != nil {
		resp.SetEdns0(1400, opt.Do())
		resp.IsEdns0().Option = opt.Option // such as a cookie
	}
	switch kind, _, _ := strings.Cut(strings.ToLower(q.Name), "."); kind {
	case "nxdomain", "none":
		resp.Rcode = dns.RcodeNameError
	case "servfail":
		resp.Rcode = dns.RcodeServerFailure
	case "refused":
		resp.Rcode = dns.RcodeRefused
	case "notimp":
		resp.Rcode = dns.RcodeNotImplemented
	case "nodata":
	case "alias":
		resp.Answer = []dns.RR{&dns.CNAME{Hdr: hdr(q.Name, dns.TypeCNAME), Target: "next.test."}, &dns.CNAME{Hdr: hdr("next.test.", dns.TypeCNAME), Target: "plain.test."}}
		address("plain.test.", 1)
	case "long":
		for i := range 100 {
			address(q.Name, i)
		}
	case "signed":
		resp.AuthenticatedData = req.AuthenticatedData || req.IsEdns0() != nil && req.IsEdns0().Do()
		address(q.Name, 1)
	default:
		address(q.Name, 1)
	}
	if len(resp.Answer) == 0 && (resp.Rcode == dns.RcodeSuccess || resp.Rcode == dns.RcodeNameError) {
		resp.Ns = []dns.RR{&dns.SOA{Hdr: hdr("test.", dns.TypeSOA), Ns: "ns.test.", Mbox: "admin.test.", Serial: 1, Refresh: 1, Retry: 1, Expire: 1, Minttl: 600}}
	}
	if w.RemoteAddr().Network() == "udp" {
		resp.Truncate(sizeLimit(w, req))
	}
	_ = w.WriteMsg(resp)
}

// serial matches the serial number in the cluster's SOA record, which is the time in CoreDNS.
var serial = regexp.MustCompile(`(hostmaster\.cluster\.local\.) \d+`)

// summary returns what matters to a client in the response to a query. The order of records, their TTLs
// and the case of names may differ: CoreDNS returns the spelling of the query that was cached. It also
// says for the cluster's zone that recursion is not available.
func summary(t *testing.T, network, server string, req *dns.Msg) string {
	t.Helper()
	resp, _, err := (&dns.Client{Net: network, Timeout: 5 * time.Second}).Exchange(req, server)
	if err != nil {
		return err.Error()
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s aa=%v tc=%v rd=%v ad=%v cd=%v\n", dns.RcodeToString[resp.Rcode], resp.Authoritative, resp.Truncated, resp.RecursionDesired, resp.AuthenticatedData, resp.CheckingDisabled)
	for i, section := range [][]dns.RR{resp.Answer, resp.Ns, resp.Extra} {
		var lines []string
		for _, rr := range section {
			if opt, ok := rr.(*dns.OPT); ok {
				lines = append(lines, fmt.Sprintf("OPT do=%v options=%v", opt.Do(), opt.Option))
				continue
			}
			rr.Header().Ttl = 0
			lines = append(lines, serial.ReplaceAllString(strings.ToLower(strings.Join(strings.Fields(rr.String()), " ")), "$1"))
		}
		if resp.Truncated {
			lines = nil // how much fits is up to the server
		}
		slices.Sort(lines)
		fmt.Fprintf(&b, "%s: %s\n", []string{"answer", "authority", "additional"}[i], strings.Join(lines, "; "))
	}
	return b.String()
}

// startStream starts an upstream server that answers over UDP and TCP at the same port.
func startStream(t *testing.T, handler dns.HandlerFunc) string {
	t.Helper()
	at := startUpstream(t, handler)
	l, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	srv := &dns.Server{Listener: l, Handler: handler}
	done := make(chan struct{})
	go func() { defer close(done); _ = srv.ActivateAndServe() }()
	t.Cleanup(func() { l.Close(); <-done })
	return at
}

// apiServer serves the objects to the clients of CoreDNS, and returns its address.
func apiServer(t *testing.T, objects []runtime.Object) string {
	var services corev1.ServiceList
	var endpoints discoveryv1.EndpointSliceList
	var namespaces corev1.NamespaceList
	for _, o := range objects {
		switch o := o.(type) {
		case *corev1.Service:
			services.Items = append(services.Items, *o)
		case *discoveryv1.EndpointSlice:
			endpoints.Items = append(endpoints.Items, *o)
		case *corev1.Namespace:
			namespaces.Items = append(namespaces.Items, *o)
		}
	}
	mux := http.NewServeMux()
	list := func(path, version, kind string, o any, meta *metav1.TypeMeta, at *metav1.ListMeta) {
		meta.APIVersion, meta.Kind, at.ResourceVersion = version, kind, "1"
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if r.FormValue("sendInitialEvents") != "" { // the client lists instead
				w.WriteHeader(http.StatusUnprocessableEntity)
				fmt.Fprint(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Invalid","code":422}`)
				return
			}
			if r.FormValue("watch") != "" {
				w.(http.Flusher).Flush()
				<-r.Context().Done()
				return
			}
			body, err := json.Marshal(o)
			if err != nil {
				t.Error(err)
			}
			_, _ = w.Write(body)
		})
	}
	list("/api/v1/services", "v1", "ServiceList", &services, &services.TypeMeta, &services.ListMeta)
	list("/api/v1/namespaces", "v1", "NamespaceList", &namespaces, &namespaces.TypeMeta, &namespaces.ListMeta)
	list("/apis/discovery.k8s.io/v1/endpointslices", "discovery.k8s.io/v1", "EndpointSliceList", &endpoints, &endpoints.TypeMeta, &endpoints.ListMeta)
	srv := httptest.NewServer(mux)
	t.Cleanup(func() { srv.CloseClientConnections(); srv.Close() })
	return srv.URL
}

func startCoreDNS(t *testing.T, program, api, upstream string) string {
	t.Helper()
	at := fmt.Sprintf("127.0.0.1:%d", freeport.Reserve(t))
	_, port, _ := net.SplitHostPort(at)
	conf := filepath.Join(t.TempDir(), "Corefile")
	text := fmt.Sprintf(`.:%s {
	bind 127.0.0.1
	kubernetes cluster.local in-addr.arpa ip6.arpa {
		endpoint %s
		pods insecure
		fallthrough in-addr.arpa ip6.arpa
	}
	forward . %s
	cache 30
}
`, port, api, upstream)
	if err := os.WriteFile(conf, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "-conf", conf)
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	// It listens once it knows the services, or after 5 s.
	for range 100 {
		if strings.Contains(summary(t, "tcp", at, new(dns.Msg).SetQuestion("web.default.svc.cluster.local.", dns.TypeA)), "10.43.0.20") {
			return at
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatal("CoreDNS does not answer")
	return ""
}
