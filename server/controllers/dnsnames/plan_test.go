package dnsnames

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/grant"
	"skiff/internal/protocol/dnsconfig"
	"skiff/internal/protocol/health"
)

// inputOf makes an object for each line "KIND NAMESPACE WRITER NAME ADDRESS", the oldest first. The kinds owner and previous only
// record a namespace for the name, and a route has the host of its Gateway in the namespace infra. A node has an external and an internal address.
func inputOf(grants string, lines ...string) input {
	settings, _ := dnsconfig.Parse(map[string]string{"lan-domains": "home.example", "lan-grants": grants}, nil, nil)
	in := input{settings: settings, clusterDomain: "cluster.local", served: &grant.Served{Owners: map[string]grant.Owner{}}, names: grant.Names, nodes: []*corev1.Node{{
		Name:   "box.example",
		Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeExternalIP, Address: "203.0.113.1"}, {Type: corev1.NodeInternalIP, Address: "10.0.0.1"}}},
	}}}
	in.isServer = func(node string) bool { return node == "box.example" }
	for i, line := range lines {
		f := strings.Fields(line)
		meta := metav1.ObjectMeta{Namespace: f[1], Name: fmt.Sprint(i), CreationTimestamp: metav1.NewTime(time.Unix(int64(i), 0)), Annotations: map[string]string{}}
		if f[2] == "tenant" {
			meta.Annotations[grant.GrantedHostsAnnotation] = ""
		}
		host := grant.ServedHost{Name: f[3], Source: corev1.ObjectReference{Namespace: f[1], Name: meta.Name}, Addresses: f[4:]}
		switch f[0] {
		case "owner":
			in.served.Owners[f[3]] = grant.Owner{Namespace: f[1]}
		case "node":
			in.nodes = append(in.nodes, &corev1.Node{ObjectMeta: meta, Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{
				{Type: corev1.NodeExternalIP, Address: f[3]}, {Type: corev1.NodeInternalIP, Address: f[4]},
			}}})
		case "previous":
			in.previous.Names = append(in.previous.Names, dnsconfig.Name{Name: f[3], Source: health.Object{Namespace: f[1]}})
		case "route":
			host.Via = "infra"
			in.served.Hosts = append(in.served.Hosts, host)
		case "ingress":
			in.served.Hosts = append(in.served.Hosts, host)
			fallthrough
		case "unserved":
			ing := &networkingv1.Ingress{ObjectMeta: meta, Spec: networkingv1.IngressSpec{Rules: []networkingv1.IngressRule{{Host: f[3]}}}}
			in.served.Objects = append(in.served.Objects, grant.Object{Object: ing, Kind: "Ingress"})
		default:
			meta.Annotations[grant.HostnameAnnotation] = f[3]
			svc := &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer}}
			svc.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: f[4]}, {IP: "10.9.9.9", IPMode: new(corev1.LoadBalancerIPModeProxy)}}
			in.services = append(in.services, svc)
		}
	}
	return in
}

func TestPlan(t *testing.T) {
	for _, tc := range []struct{ name, grants, objects, want string }{
		{"nothing configured", "", "ingress a admin wiki.local 10.0.0.1 10.0.0.2; service a admin Git.local. 10.0.0.9", "git.local a [10.0.0.9]; wiki.local a [10.0.0.1 10.0.0.2]"},
		{"not for the LAN", "", "ingress a tenant a.example; ingress a admin *.a.local; ingress a tenant a.b.svc.cluster.local; unserved a admin wiki.local", ""},
		{"a useless annotation", "", "service a admin a.example 10.0.0.9; service a admin _a.local 10.0.0.9", "NameNotAnnounced a; NameNotAnnounced a"},
		{"a tenant", "", "ingress a tenant printer.local; service b tenant nas.home.example 10.0.0.9", "NameNotGranted a; NameNotGranted b"},
		{"a grant", "*.a.local a", "ingress a tenant x.a.local 10.0.0.2; ingress a tenant a.local; ingress b tenant y.a.local", "x.a.local a [10.0.0.2]; NameNotGranted a; NameNotGranted b"},
		{"a public address", "", "ingress a admin wiki.local 203.0.113.1 127.0.0.1 lb.example", "wiki.local a [10.0.0.1]"},
		{"a node claims a server's address", "", "node - - 203.0.113.1 10.0.0.0; ingress a admin wiki.local 203.0.113.1", "wiki.local a [10.0.0.1]"},
		{"a node claims another one's", "", "node - - 10.0.0.7 192.0.2.7; node - - 192.0.2.7 10.0.0.0; ingress a admin wiki.local 192.0.2.7", "wiki.local a [192.0.2.7]"},
		{"a node claims a load balancer's", "", "node - - 192.0.2.240 10.0.0.0; service a admin git.local 192.0.2.240", "git.local a [192.0.2.240]"},
		{"a long annotation", "", "service a admin " + strings.Repeat("a.local,", 5000) + " 10.0.0.9", "NameNotAnnounced a"},
		{"names of a node", "*.local *\n*.home.example *", "ingress a tenant box.local 10.0.0.1; ingress a tenant box.home.example", "NameNotAnnounced a; NameNotAnnounced a"},
		{"an administrator and a node", "", "ingress a admin box.local 10.0.0.1; service b admin box.local 10.0.0.9", "NameOfNode a; NameNotAnnounced b"},
		{"the oldest", "*.local *", "service b tenant x.local 10.0.0.8; service a tenant x.local 10.0.0.9", "x.local b [10.0.0.8]; NameNotAnnounced a"},
		{"an old object is edited", "*.local *", "service b tenant x.local 10.0.0.8; service a tenant x.local 10.0.0.9; previous a - x.local", "x.local a [10.0.0.9]; NameNotAnnounced b"},
		{"an administrator overrules", "*.local *", "service b tenant x.local 10.0.0.8; previous b - x.local; ingress a admin x.local 10.0.0.2", "x.local a [10.0.0.2]; NameNotAnnounced b"},
		{"hosts of others", "*.local *", "owner a - x.local; owner a - *.a.local; service b tenant x.local 10.0.0.8; service b tenant x.a.local 10.0.0.8", "NameNotAnnounced b; NameNotAnnounced b"},
		{"a host without a grant", "x.local b", "owner a - x.local; ingress a tenant x.local 10.0.0.2; service b tenant x.local 10.0.0.8", "x.local b [10.0.0.8]; NameNotGranted a"},
		{"the host is claimed later", "*.local *", "service b tenant x.local 10.0.0.8; previous b - x.local; owner a - x.local", "x.local b [10.0.0.8]"},
		{"a node joins with the name", "", "service a admin box.local 10.0.0.9; previous a - box.local", "box.local a [10.0.0.9]"},
		{"a guest", "", "ingress a admin x.local 10.0.0.2; ingress b tenant x.local 10.0.0.2", "x.local a [10.0.0.2]"},
		{"the host of a Gateway", "", "unserved infra admin x.local; route a - x.local 10.0.0.2", "x.local infra [10.0.0.2]"},
		{"the host of a tenant's Gateway", "", "unserved infra tenant x.local; route a - x.local 10.0.0.2", "NameNotGranted a; NameNotGranted infra"},
		{"below a wildcard", "", "ingress a admin *.home.example 10.0.0.2; ingress b tenant x.home.example 10.0.0.2", "*.home.example a [10.0.0.2]"},
	} {
		table, warnings := plan(inputOf(tc.grants, strings.Split(tc.objects, ";")...))
		var got []string
		for _, n := range table.Names {
			got = append(got, fmt.Sprintf("%s %s %v", n.Name, n.Source.Namespace, n.Addresses))
		}
		for _, w := range warnings {
			got = append(got, w.reason+" "+w.object.Namespace)
		}
		if strings.Join(got, "; ") != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestLimits(t *testing.T) {
	var lines []string
	for i := range 5000 {
		lines = append(lines, fmt.Sprintf("service n%d tenant name-%d.local 10.0.0.9", i/500, i))
	}
	table, warnings := plan(inputOf("*.local *", append(lines, "ingress a admin wiki.local")...))
	if size := len(encode(table)); size+maxCustom > 240<<10 || len(warnings) > 10*maxWarnings || !slices.ContainsFunc(table.Names, func(n dnsconfig.Name) bool { return n.Name == "wiki.local" }) {
		t.Errorf("%d bytes, %d names, %d warnings", size, len(table.Names), len(warnings))
	}
}
