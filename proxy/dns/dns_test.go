package dns

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/rogpeppe/go-internal/txtar"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/kubernetes/scheme"

	"skiff/internal/kube/informers"
	"skiff/test/freeport"
)

var update = flag.Bool("update", false, "rewrite the expected answers in testdata")

// serve starts a server on loopback, with an upstream server that responds with handler, and
// returns its address.
func serve(t *testing.T, handler dns.HandlerFunc, objects ...runtime.Object) string {
	t.Helper()
	return serveUpstream(t, startUpstream(t, handler), objects...)
}

// serveUpstream starts a server on loopback that forwards to upstream, and returns its address.
func serveUpstream(t *testing.T, upstream string, objects ...runtime.Object) string {
	t.Helper()
	factory := informers.New(fake.NewClientset(objects...), informers.Options{})
	source, err := NewSource(factory, "box")
	if err != nil {
		t.Fatal(err)
	}
	factory.Start(t.Context())
	factory.WaitForCacheSync(t.Context())
	s := newServer(t, Config{Domain: "cluster.local", Listen: []netip.Addr{netip.MustParseAddr("127.0.0.1")}, Source: source})
	s.port = freeport.Reserve(t)
	s.handler.hostServers = func() []string { return []string{upstream} }
	s.handler.rotation = func(int) int { return 0 }
	run(t, s)
	return fmt.Sprintf("127.0.0.1:%d", s.port)
}

func newServer(t testing.TB, cfg Config) *Server {
	t.Helper()
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func run(t *testing.T, s *Server) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ready := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := s.Run(ctx, func() { close(ready) }); err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	t.Cleanup(func() { cancel(); wg.Wait() })
	<-ready
}

func startUpstream(t *testing.T, handler dns.HandlerFunc) string {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	started := make(chan struct{})
	srv := &dns.Server{PacketConn: conn, Handler: handler, NotifyStartedFunc: func() { close(started) }}
	var wg sync.WaitGroup
	wg.Go(func() { _ = srv.ActivateAndServe() })
	<-started
	t.Cleanup(func() { _ = srv.Shutdown(); wg.Wait() })
	return conn.LocalAddr().String()
}

// example responds to every query with one address.
func example(w dns.ResponseWriter, req *dns.Msg) {
	resp := new(dns.Msg).SetReply(req)
	if req.Question[0].Qtype == dns.TypeA {
		resp.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: req.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}, A: net.IPv4(192, 0, 2, 1)}}
	}
	_ = w.WriteMsg(resp)
}

func ask(t *testing.T, network, server, name string, qtype uint16) *dns.Msg {
	t.Helper()
	resp, _, err := (&dns.Client{Net: network}).Exchange(new(dns.Msg).SetQuestion(name, qtype), server)
	if err != nil {
		t.Fatalf("query %s for %s: %v", server, name, err)
	}
	return resp
}

func TestZone(t *testing.T) {
	const path = "testdata/zone.txtar"
	archive, err := txtar.ParseFile(path)
	if err != nil {
		t.Fatal(err)
	}
	server := serve(t, example, decode(t, archive.Files[0].Data)...)
	var got strings.Builder
	for line := range strings.Lines(string(archive.Files[1].Data)) {
		if q, ok := strings.CutPrefix(line, "? "); ok {
			fields := strings.Fields(q)
			got.WriteString(line)
			describe(&got, ask(t, "udp", server, fields[0], dns.StringToType[fields[1]]))
		}
	}
	if *update {
		archive.Files[1].Data = []byte(got.String())
		if err := os.WriteFile(path, txtar.Format(archive), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want := string(archive.Files[1].Data); got.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", got.String(), want)
	}
}

func decode(t *testing.T, yaml []byte) (objects []runtime.Object) {
	t.Helper()
	objects = append(objects, &corev1.Namespace{Name: "default"})
	for doc := range bytes.SplitSeq(yaml, []byte("\n---\n")) {
		o, _, err := scheme.Codecs.UniversalDeserializer().Decode(doc, nil, nil)
		if err != nil {
			t.Fatalf("%v in\n%s", err, doc)
		}
		objects = append(objects, o)
	}
	return objects
}

func describe(b *strings.Builder, m *dns.Msg) {
	if m.Rcode != dns.RcodeSuccess {
		fmt.Fprintln(b, dns.RcodeToString[m.Rcode])
	}
	for _, section := range [][]dns.RR{m.Answer, m.Ns, m.Extra} {
		for _, rr := range section {
			fmt.Fprintln(b, strings.Join(strings.Fields(rr.String()), " "))
		}
	}
}

func TestUpstreamIsAskedOnceForWhatItAllowsToKeep(t *testing.T) {
	var asked atomic.Int32
	server := serve(t, func(w dns.ResponseWriter, req *dns.Msg) { asked.Add(1); example(w, req) })
	for range 3 {
		if resp := ask(t, "udp", server, "example.com.", dns.TypeA); len(resp.Answer) != 1 {
			t.Fatalf("got %v", resp)
		}
	}
	if n := asked.Load(); n != 1 {
		t.Errorf("the upstream server got %d queries, want 1", n)
	}
}

// TestResponseIsOnlyForTheSameQuestion asks for data whose signatures are invalid. A validating server
// withholds it, unless the client disables the check; others must not get it from the cache then.
func TestResponseIsOnlyForTheSameQuestion(t *testing.T) {
	server := serve(t, func(w dns.ResponseWriter, req *dns.Msg) {
		if !req.CheckingDisabled {
			_ = w.WriteMsg(new(dns.Msg).SetRcode(req, dns.RcodeServerFailure))
			return
		}
		example(w, req)
	})
	for _, signatures := range []bool{false, true} {
		for _, disabled := range []bool{true, false} {
			req := new(dns.Msg).SetQuestion("forged.example.", dns.TypeA)
			req.CheckingDisabled = disabled
			if signatures {
				req.SetEdns0(1232, true)
			}
			resp, _, err := new(dns.Client).Exchange(req, server)
			if err != nil {
				t.Fatal(err)
			}
			if got := resp.Rcode == dns.RcodeSuccess; got != disabled {
				t.Errorf("checking disabled: %v, signatures requested: %v: got %s", disabled, signatures, dns.RcodeToString[resp.Rcode])
			}
		}
	}
}

// TestAuthenticatedDataIsKeptApart checks that a client that asks whether data is authenticated gets
// the answer, even if the same name is in the cache for others.
func TestAuthenticatedDataIsKeptApart(t *testing.T) {
	server := serve(t, func(w dns.ResponseWriter, req *dns.Msg) {
		resp := new(dns.Msg).SetReply(req)
		resp.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: req.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}, A: net.IPv4(192, 0, 2, 1)}}
		resp.AuthenticatedData = req.AuthenticatedData
		_ = w.WriteMsg(resp)
	})
	for _, want := range []bool{false, true, false} {
		req := new(dns.Msg).SetQuestion("signed.example.", dns.TypeA)
		req.AuthenticatedData = want
		resp, _, err := new(dns.Client).Exchange(req, server)
		if err != nil {
			t.Fatal(err)
		}
		if resp.AuthenticatedData != want {
			t.Errorf("authenticated data: got %v, want %v", resp.AuthenticatedData, want)
		}
	}
}

// TestConcurrentQuestionsAreKeptApart asks two questions for one name at the same time. The upstream
// server only answers once it has got both.
func TestConcurrentQuestionsAreKeptApart(t *testing.T) {
	types := []uint16{65280, 65281} // for private use: they have no names
	var asked atomic.Int32
	both := make(chan struct{})
	server := serve(t, func(w dns.ResponseWriter, req *dns.Msg) {
		if asked.Add(1) == int32(len(types)) {
			close(both)
		}
		select {
		case <-both:
		case <-t.Context().Done():
		}
		resp := new(dns.Msg).SetReply(req)
		resp.Answer = []dns.RR{&dns.RFC3597{Hdr: dns.RR_Header{Name: req.Question[0].Name, Rrtype: req.Question[0].Qtype, Class: dns.ClassINET, Ttl: 60}, Rdata: "00"}}
		_ = w.WriteMsg(resp)
	})
	var wg sync.WaitGroup
	for _, qtype := range types {
		wg.Go(func() {
			resp, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion("example.com.", qtype), server)
			if err != nil || len(resp.Answer) != 1 || resp.Answer[0].Header().Rrtype != qtype {
				t.Errorf("type %d: got %v, %v", qtype, resp, err)
			}
		})
	}
	wg.Wait()
}

func TestUpstreamFailureIsServfail(t *testing.T) {
	server := serve(t, func(w dns.ResponseWriter, req *dns.Msg) {
		_ = w.WriteMsg(new(dns.Msg).SetRcode(req, dns.RcodeServerFailure))
	})
	if resp := ask(t, "udp", server, "example.com.", dns.TypeA); resp.Rcode != dns.RcodeServerFailure {
		t.Errorf("got %s, want SERVFAIL", dns.RcodeToString[resp.Rcode])
	}
}

func TestLongAnswerIsTruncatedOverUDPOnly(t *testing.T) {
	objects := []runtime.Object{&corev1.Service{
		Name: "big", Namespace: "default", Spec: corev1.ServiceSpec{ClusterIP: corev1.ClusterIPNone},
	}}
	slice := "apiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\nmetadata: {name: big-1, namespace: default, labels: {kubernetes.io/service-name: big}}\naddressType: IPv4\nendpoints:\n"
	for i := range 100 {
		slice += fmt.Sprintf("- {addresses: [10.42.1.%d]}\n", i)
	}
	server := serve(t, example, append(objects, decode(t, []byte(slice))...)...)
	const name = "big.default.svc.cluster.local."
	if resp := ask(t, "udp", server, name, dns.TypeA); !resp.Truncated || len(resp.Answer) >= 100 {
		t.Errorf("over UDP: truncated is %v with %d records", resp.Truncated, len(resp.Answer))
	}
	if resp := ask(t, "tcp", server, name, dns.TypeA); resp.Truncated || len(resp.Answer) != 100 {
		t.Errorf("over TCP: truncated is %v with %d records, want all 100", resp.Truncated, len(resp.Answer))
	}
}

// TestFloodLeavesSlots checks that a client whose queries all wait for other servers gets errors
// instead of more memory and sockets, and that others are still served.
func TestFloodLeavesSlots(t *testing.T) {
	upstream := startUpstream(t, example)
	s := newServer(t, Config{Domain: "cluster.local", Source: nothing{}})
	s.handler.hostServers = func() []string { return []string{upstream} }
	flood, other := netip.MustParseAddr("10.42.0.66"), netip.MustParseAddr("10.42.0.7")
	expect := func(client netip.Addr, name string, want int) {
		t.Helper()
		if got := s.handler.respond(new(dns.Msg).SetQuestion(name, dns.TypeA), client).Rcode; got != want {
			t.Errorf("%s for %s: %s, want %s", client, name, dns.RcodeToString[got], dns.RcodeToString[want])
		}
	}
	taken := 0
	for ; s.handler.waiting.take(flood); taken++ {
	}
	if taken != maxWaiting/2 {
		t.Errorf("a single client got %d slots, want %d", taken, maxWaiting/2)
	}
	expect(flood, "a.example.com.", dns.RcodeServerFailure)
	expect(other, "b.example.com.", dns.RcodeSuccess)
	expect(flood, "b.example.com.", dns.RcodeSuccess) // from the cache
	for range taken {
		s.handler.waiting.release(flood)
	}
	expect(flood, "a.example.com.", dns.RcodeSuccess)
	if s.handler.waiting.free != maxWaiting || len(s.handler.waiting.used) != 0 {
		t.Errorf("%d slots are free after all queries, want %d", s.handler.waiting.free, maxWaiting)
	}
}

// TestLongAnswersAreNotCached checks that clients cannot fill the memory with answers of their own
// servers.
func TestLongAnswersAreNotCached(t *testing.T) {
	c := newResponseCache(time.Now)
	for text, want := range map[string]bool{strings.Repeat("a", 200): true, strings.Repeat("a", maxCached): false} {
		q := question{name: "a."}
		c.clear()
		c.put(q, &dns.Msg{Answer: []dns.RR{&dns.TXT{Hdr: dns.RR_Header{Name: "a.", Rrtype: dns.TypeTXT, Ttl: 10}, Txt: []string{text}}}})
		if got := c.get(q) != nil; got != want {
			t.Errorf("a text of %d bytes: cached is %v, want %v", len(text), got, want)
		}
	}
}

func TestCacheForgetsWhenTheTimeIsUp(t *testing.T) {
	now := time.Unix(1000, 0)
	c := newResponseCache(func() time.Time { return now })
	q := question{name: "a.", qtype: dns.TypeA}
	msg := &dns.Msg{Answer: []dns.RR{&dns.A{Hdr: dns.RR_Header{Rrtype: dns.TypeA, Ttl: 10}}}}
	c.put(q, msg)
	now = now.Add(4 * time.Second)
	if hit := c.get(q); hit == nil || hit.Answer[0].Header().Ttl != 6 {
		t.Errorf("after 4 of 10 s: %v, want 6 s left", hit)
	}
	now = now.Add(6 * time.Second)
	if hit := c.get(q); hit != nil {
		t.Errorf("after 10 of 10 s: %v, want nothing", hit)
	}
}

func TestCacheIsBounded(t *testing.T) {
	c := newResponseCache(time.Now)
	msg := &dns.Msg{Answer: []dns.RR{&dns.A{Hdr: dns.RR_Header{Rrtype: dns.TypeA, Ttl: 10}}}}
	for i := range cacheSize + 10 {
		c.put(question{name: fmt.Sprint(i)}, msg)
	}
	if n := len(c.entries); n != cacheSize {
		t.Errorf("%d entries, want %d", n, cacheSize)
	}
	if c.get(question{name: "0"}) != nil {
		t.Error("the oldest entry was not removed")
	}
}

func TestResolvConfLeavesOutThisServer(t *testing.T) {
	path := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(path, []byte("nameserver 10.43.0.10\nnameserver 192.0.2.53\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	r := resolvConf{path: path, own: []netip.Addr{netip.MustParseAddr("10.43.0.10")}, now: time.Now}
	if got := r.list(); len(got) != 1 || got[0] != "192.0.2.53:53" {
		t.Errorf("got %v, want only 192.0.2.53:53", got)
	}
}

func TestAnswersTakeTurns(t *testing.T) {
	h := handler{rotation: func(n int) int { return n - 1 }}
	record := func(last byte) dns.RR { return &dns.A{A: net.IPv4(10, 42, 0, last)} }
	got := h.rotate([]dns.RR{record(1), record(2), record(3)})
	var order []byte
	for _, rr := range got {
		order = append(order, rr.(*dns.A).A.To4()[3])
	}
	if !bytes.Equal(order, []byte{3, 1, 2}) {
		t.Errorf("the order is %v", order)
	}
}

func TestAnswerKeepsTheCaseOfTheQuestion(t *testing.T) {
	server := serve(t, example)
	const name = "eXample.COM."
	if resp := ask(t, "udp", server, name, dns.TypeA); resp.Answer[0].Header().Name != name {
		t.Errorf("asked for %s, got %s", name, resp.Answer[0].Header().Name)
	}
	if resp := ask(t, "udp", server, "CLUSTER.local.", dns.TypeNS); resp.Answer[0].Header().Name != "CLUSTER.local." {
		t.Errorf("got %s", resp.Answer[0].Header().Name)
	}
}

// TestEdnsIsPerHop checks that clients' options do not reach the next server, that its options do not
// reach clients, and that only clients with an OPT record get one: a client that gets the answer to
// another client's cookie ignores the response (RFC 7873, section 5.3).
func TestEdnsIsPerHop(t *testing.T) {
	server := serve(t, func(w dns.ResponseWriter, req *dns.Msg) {
		resp := new(dns.Msg).SetReply(req)
		resp.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: req.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}, A: net.IPv4(192, 0, 2, 1)}}
		if opt := req.IsEdns0(); opt != nil {
			if len(opt.Option) > 0 {
				t.Errorf("the next server got the options %v", opt.Option)
			}
			resp.SetEdns0(1232, false)
			resp.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: "00112233445566778899aabbccddeeff"}}
		}
		_ = w.WriteMsg(resp)
	})
	for i, cookie := range []string{"0011223344556677", "8899aabbccddeeff", "", "0011223344556677"} {
		req := new(dns.Msg).SetQuestion("example.com.", dns.TypeA)
		if cookie != "" {
			req.SetEdns0(4096, false)
			req.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: cookie}}
		}
		resp, _, err := new(dns.Client).Exchange(req, server)
		if err != nil || len(resp.Answer) != 1 {
			t.Fatalf("query %d: %v, %v", i, resp, err)
		}
		switch opt := resp.IsEdns0(); {
		case (opt != nil) != (cookie != ""):
			t.Errorf("query %d has the cookie %q: got the OPT record %v", i, cookie, opt)
		case opt != nil && len(opt.Option) > 0:
			t.Errorf("query %d: got the next server's options %v", i, opt.Option)
		}
	}
}

// TestOldRouters checks that names are resolved by servers that do not know EDNS, or that only answer
// over UDP.
func TestOldRouters(t *testing.T) {
	server := serve(t, func(w dns.ResponseWriter, req *dns.Msg) {
		if req.IsEdns0() != nil {
			_ = w.WriteMsg(&dns.Msg{Id: req.Id, Response: true, Rcode: dns.RcodeFormatError, Question: req.Question})
			return
		}
		resp := new(dns.Msg).SetReply(req)
		resp.Truncated = true
		resp.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: req.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}, A: net.IPv4(192, 0, 2, 1)}}
		_ = w.WriteMsg(resp)
	})
	resp, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion("example.com.", dns.TypeA).SetEdns0(1232, true), server)
	if err != nil || resp.Rcode != dns.RcodeSuccess || len(resp.Answer) != 1 || resp.IsEdns0() == nil {
		t.Errorf("got %v, %v", resp, err)
	}
}

func TestUnknownVersionOfEdns(t *testing.T) {
	server := serve(t, example)
	req := new(dns.Msg).SetQuestion("example.com.", dns.TypeA).SetEdns0(1232, false)
	req.IsEdns0().SetVersion(1)
	resp, _, err := new(dns.Client).Exchange(req, server)
	if err != nil || resp.Rcode != dns.RcodeBadVers || resp.IsEdns0().Version() != 0 {
		t.Errorf("got %v, %v; want BADVERS with version 0", resp, err)
	}
}
