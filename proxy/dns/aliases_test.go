package dns

import (
	"testing"

	"github.com/miekg/dns"
)

// TestBareNames asks as nginx does, without the search path. The client has the address of the pod.
func TestBareNames(t *testing.T) {
	const services = `# A comment keeps each document from being taken for JSON.
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop, annotations: {skiff.io/aliases: "my_web,example.com"}}, spec: {clusterIPs: [10.43.0.7]}}
---
#
{apiVersion: v1, kind: Service, metadata: {name: other, namespace: default}, spec: {clusterIPs: [10.43.0.8]}}
---
#
`
	const own, upstream = "10.43.0.7", "192.0.2.1"
	const member = `labels: {network.skiff.io/n: "true"}`
	for _, c := range []struct{ metadata, spec, phase, name, want string }{
		{member, "nodeName: box", "Running", "Web.", own},
		{member, "nodeName: box", "Pending", "my_web.", own},
		{member, "nodeName: box", "Running", "other.", upstream},
		{member, "nodeName: box", "Running", "example.com.", upstream},
		{"labels: {}", "nodeName: box", "Running", "web.", upstream},
		{member, "nodeName: elsewhere", "Running", "web.", upstream},
		{member, "nodeName: box, hostNetwork: true", "Running", "web.", upstream},
		{member, "nodeName: box", "Succeeded", "web.", upstream},
	} {
		pod := "{apiVersion: v1, kind: Pod, metadata: {name: p, namespace: shop, " + c.metadata + "}, spec: {" + c.spec + "}, status: {phase: " + c.phase + ", podIPs: [{ip: 127.0.0.1}]}}"
		resp := ask(t, "udp", serve(t, example, decode(t, []byte(services+pod))...), c.name, dns.TypeA)
		if len(resp.Answer) != 1 || resp.Answer[0].Header().Name != c.name || resp.Answer[0].(*dns.A).A.String() != c.want {
			t.Errorf("%+v: got %v", c, resp.Answer)
		}
	}
}
