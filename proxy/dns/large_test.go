package dns

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apiruntime "k8s.io/apimachinery/pkg/runtime"
)

// TestLargeService has 20 million combinations of addresses and ports.
func TestLargeService(t *testing.T) {
	objects := []apiruntime.Object{&corev1.Service{Namespace: "a", Name: "s", Spec: corev1.ServiceSpec{ClusterIP: corev1.ClusterIPNone}}}
	for i := range 10 {
		slice := &discoveryv1.EndpointSlice{Namespace: "a", Name: fmt.Sprint(i), Labels: map[string]string{discoveryv1.LabelServiceName: "s"}}
		for j := range 1000 {
			slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{Addresses: []string{fmt.Sprintf("10.%d.%d.%d", i, j/250, j%250)}})
		}
		for j := range int32(2000) {
			slice.Ports = append(slice.Ports, discoveryv1.EndpointPort{Name: new(fmt.Sprint("p", j)), Port: new(1 + j)})
		}
		objects = append(objects, slice)
	}
	server := serve(t, example, objects...)
	for _, c := range []struct {
		name      string
		qtype     uint16
		least     int
		truncated bool
	}{
		{"s", dns.TypeA, 4000, true},
		{"s", dns.TypeAAAA, 0, false},
		{"s", dns.TypeSRV, 1000, true},
		{"_p1999._tcp.s", dns.TypeSRV, 1000, true},
		{"10-9-3-249.s", dns.TypeA, 1, false},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		resp := ask(t, "tcp", server, c.name+".a.svc.cluster.local.", c.qtype)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; resp.Rcode != dns.RcodeSuccess || len(resp.Answer) < c.least || resp.Truncated != c.truncated || used > 8<<20 {
			t.Errorf("%s %s: code %d, %d records, truncated %t, %d KiB", c.name, dns.TypeToString[c.qtype], resp.Rcode, len(resp.Answer), resp.Truncated, used>>10)
		}
	}
}

// TestPointers sends queries that are mostly pointers to a long name. The longer one would be decoded to 35 MiB.
func TestPointers(t *testing.T) {
	server := serve(t, example)
	for pointers, answered := range map[int]bool{400: true, 32_000: false} {
		query := new(dns.Msg).SetQuestion(strings.Repeat(strings.Repeat(`\000`, 60)+".", 4), dns.TypeA)
		query.Extra = []dns.RR{&dns.RFC3597{Hdr: dns.RR_Header{Name: ".", Rrtype: dns.TypeHIP}, Rdata: "00000000" + strings.Repeat("c00c", pointers)}}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _, err := (&dns.Client{Net: "tcp", Timeout: time.Minute}).Exchange(query, server)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; (err == nil) != answered || used > uint64(200<<10+20*pointers) {
			t.Errorf("%d pointers: %d KiB, %v", pointers, used>>10, err)
		}
	}
}
