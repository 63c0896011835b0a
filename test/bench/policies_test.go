package bench

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"skiff/internal/protocol/networkpolicy"
	"skiff/proxy/netpol/classifier"
	"skiff/proxy/nft"
	"skiff/test/bench/traffic"
	"skiff/test/e2e/host"
)

// policyClient is the address of the client of a traffic.Path.
var policyClient = netip.MustParseAddr("10.42.127.2")

// decoy returns the peer and the port of one of many policies that no packet matches.
func decoy(n int) (netip.Prefix, uint16) {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 42, byte(100 + n/100), byte(2 * (n % 100))}), 32), uint16(10000 + 2*n)
}

// BenchmarkPoliciesForPackets compares connections that policies at both ends allow with connections without any rules for
// policies. The rules change between short series, so that changes of the machine's speed affect all alike.
func BenchmarkPoliciesForPackets(b *testing.B) {
	h := newHost(b)
	h.Start()
	path, err := traffic.New(h.Inside)
	if err != nil {
		b.Fatal(err)
	}
	defer path.Close()
	to, table := netip.AddrPortFrom(traffic.Endpoints.Addr().Next(), traffic.Port), nft.NewPolicyTable()
	defer table.Close()
	counts, first, bulk := []int{0, 1, 1000}, map[int][]float64{}, map[int][]float64{}
	for round := range 90 {
		for i := range counts {
			n := counts[(round+i)%len(counts)]
			err := h.Inside(func() error {
				if n == 0 {
					table.Close()
					return nft.DeletePolicies()
				}
				return table.Apply(compilePolicies(n, to))
			})
			time.Sleep(50 * time.Millisecond) // the kernel frees the old rules in the background
			var connects, sends sample
			if err == nil {
				connects, sends, err = series(path, to)
			}
			if err != nil {
				b.Fatal(err)
			}
			first[n], bulk[n] = append(first[n], float64(connects.percentile(50))), append(bulk[n], float64(sends.percentile(50)))
		}
	}
	_ = h.Inside(nft.DeletePolicies)
	fmt.Printf("without policies: first packet %.1f µs, 32 MiB in %.1f ms\n", median(first[0])/1e3, median(bulk[0])/1e6)
	for _, n := range counts[1:] {
		fmt.Printf("%d policies, relative to none: first packet %s, 32 MiB %s\n", n, spread(relative(first[n], first[0])), spread(relative(bulk[n], bulk[0])))
	}
}

func series(path *traffic.Path, to netip.AddrPort) (connects, sends sample, err error) {
	err = path.Do(func(c traffic.Client) error {
		for i := range 403 {
			into, measure := &connects, c.Connect
			if i >= 400 {
				into, measure = &sends, func(to netip.AddrPort) (time.Duration, error) { return c.Send(to, 32<<20) }
			}
			took, err := measure(to)
			if *into = append(*into, took); err != nil {
				return err
			}
		}
		return nil
	})
	return connects, sends, err
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// relative returns the sorted ratios of the rounds.
func relative(values, base []float64) (ratios []float64) {
	for i := range values {
		ratios = append(ratios, values[i]/base[i])
	}
	slices.Sort(ratios)
	return ratios
}

// compilePolicies returns the rules for n policies that isolate the client and the endpoint. The last one allows the connection.
func compilePolicies(n int, to netip.AddrPort) classifier.Ruleset {
	c := classifier.New()
	for i := range n {
		peer, port := decoy(i)
		peers := []networkpolicy.Peer{{CIDR: peer}}
		if i == n-1 {
			peers, port = []networkpolicy.Peer{{CIDR: netip.PrefixFrom(policyClient, 32)}, {CIDR: netip.PrefixFrom(to.Addr(), 32)}}, to.Port()
		}
		rules := []networkpolicy.Rule{{Action: networkpolicy.Allow, Peers: peers, Ports: []networkpolicy.Port{{Protocol: 6, First: port, Last: port}}}}
		name := fmt.Sprintf("p%04d", i)
		c.Set(name, networkpolicy.Object{Policy: &networkpolicy.Policy{
			Namespace: namespace, Name: name, Tier: networkpolicy.NetworkPolicyTier, Isolates: [2]bool{true, true}, Rules: [2][]networkpolicy.Rule{rules, rules},
		}})
	}
	rules, _ := c.Compile([]*networkpolicy.Pod{{Namespace: namespace, IPs: []netip.Addr{policyClient}}, {Namespace: namespace, IPs: []netip.Addr{to.Addr()}}})
	return rules
}

// BenchmarkPoliciesInForce measures the time from the API's response to the creation of a policy until a pod answers a
// client that the policy allows, while 1 and 1,000 other policies apply to the same pod.
func BenchmarkPoliciesInForce(b *testing.B) {
	c := newCluster(b)
	c.host.ImportBox()
	web := pod("web", []string{"probe", "serve"})
	web.Spec.Containers[0].Image = host.BoxImage
	c.startPod(web)
	to := c.host.Kubectl("get", "pod", "web", "-o", "jsonpath={.status.podIP}") + ":8080"
	path, err := traffic.New(c.host.Inside)
	if err != nil {
		b.Fatal(err)
	}
	defer path.Close()
	others := 0
	for _, n := range []int{1, 1000} {
		for ; others < n; others++ {
			peer, port := decoy(others)
			c.allow(fmt.Sprint("other", others), peer, port)
		}
		var took sample
		for range 40 {
			time.Sleep(200 * time.Millisecond)
			if answers(path, to, 20*time.Millisecond) {
				b.Fatal("the pod is not isolated")
			}
			c.allow("client", netip.PrefixFrom(policyClient, 32), 8080)
			begin := time.Now()
			for !answers(path, to, time.Millisecond) && time.Since(begin) < patience {
			}
			took = append(took, time.Since(begin))
			if err := c.client.NetworkingV1().NetworkPolicies(namespace).Delete(b.Context(), "client", metav1.DeleteOptions{}); err != nil {
				b.Fatal(err)
			}
		}
		took.report(b, fmt.Sprintf("beside-%d-", n))
	}
}

func (c *cluster) allow(name string, from netip.Prefix, port uint16) {
	number, udp := intstr.FromInt(int(port)), corev1.ProtocolUDP
	_, err := c.client.NetworkingV1().NetworkPolicies(namespace).Create(c.b.Context(), &networkingv1.NetworkPolicy{
		Name: name,
		Spec: networkingv1.NetworkPolicySpec{Ingress: []networkingv1.NetworkPolicyIngressRule{{
			From:  []networkingv1.NetworkPolicyPeer{{IPBlock: &networkingv1.IPBlock{CIDR: from.String()}}},
			Ports: []networkingv1.NetworkPolicyPort{{Protocol: &udp, Port: &number}},
		}}},
	}, metav1.CreateOptions{})
	if err != nil {
		c.b.Fatal(err)
	}
}

// answers reports whether a pod answers a datagram from a new port in time.
func answers(path *traffic.Path, to string, within time.Duration) bool {
	return path.Do(func(traffic.Client) error {
		conn, err := net.Dial("udp", to)
		if err != nil {
			return err
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(within))
		_, _ = conn.Write([]byte("?")) // an error means no answer
		_, err = conn.Read(make([]byte, 100))
		return err
	}) == nil
}
