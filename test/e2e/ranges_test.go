package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// TestRangesGrow adds a family to a running cluster, and then ranges for services.
func TestRangesGrow(t *testing.T) {
	t.Parallel()
	lan := host.NewNetworkOf(t, host.DualStack)
	outside := host.New(t, host.Config{Network: lan, NodeName: "outside"})
	s := newSite(t, host.Config{Network: lan}, host.Config{Network: lan})
	s.server.Start()
	s.agent.StartAgent(s.server)
	s.deploy(t)
	untouched := s.untouched(t)

	s.server.Stop()
	for flags, message := range map[string]string{
		"--cluster-cidr 10.42.0.0/16,fd42::/48":                                            `service-cidr: has IPv4, but cluster-cidr has IPv4 and IPv6`,
		"--cluster-cidr 10.42.0.0/16,2001:db8::/48 --service-cidr 10.43.0.0/16,fd43::/112": `cluster-cidr: 2001:db8::/48 overlaps 2001:db8::/64`,
		strings.Join(host.IPv6First.Flags(), " "):                                          `service-cidr: the primary IP family of a cluster cannot change`,
	} {
		s.refuses(t, message, strings.Fields(flags)...)
	}
	s.server.Start(host.DualStack.Flags()...)
	s.hasAddresses(t, s.agent, s.agent.Addrs()...)
	s.connected(t)
	untouched()
	if ips := s.clusterIPs("web"); len(ips) != 1 {
		t.Errorf("an existing service has got %v", ips)
	}
	s.server.Kubectl("wait", "servicecidr/kubernetes", "--for=jsonpath={.spec.cidrs[1]}=fd43::/112")
	s.server.Kubectl("patch", "service", "web", "-p", `{"spec":{"ipFamilyPolicy":"RequireDualStack"}}`)
	s.replacePods(t)
	s.hasFamilies(t, host.DualStack)
	s.connected(t)
	s.exposed(t, outside)

	t.Run("ServiceCIDR", s.addServiceCIDR)
	t.Run("ServiceCIDR in the network of the boxes", func(t *testing.T) { s.overlapNetwork(t, outside) })

	s.server.Stop()
	s.refuses(t, "start with --service-cidr 10.43.0.0/16,fd43::/112")
	s.server.Start(host.DualStack.Flags()...)
}

// refuses checks that the server does not start with these flags, and says why in one line.
func (s *site) refuses(t *testing.T, message string, flags ...string) {
	t.Helper()
	r := s.server.Run("skiff", append([]string{"server"}, flags...)...)
	if r.Code == 0 || !strings.Contains(r.Stderr, message) || strings.Count(r.Stderr, "\n") != 1 {
		t.Errorf("%v: %+v, want %q", flags, r, message)
	}
}

func serviceCIDR(name, cidrs string) string {
	return fmt.Sprintf("{apiVersion: networking.k8s.io/v1, kind: ServiceCIDR, metadata: {name: %s}, spec: {cidrs: [%s]}}", name, cidrs)
}

func serviceAt(name, ips string, port int) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {name: %s}, spec: {clusterIPs: [%s], clusterIP: %s, ipFamilyPolicy: PreferDualStack, selector: {app: web},
		ports: [{name: a, port: %[4]d, targetPort: 8080}, {name: b, port: %[4]d, targetPort: 8080, protocol: UDP}]}}`, name, ips, strings.Split(ips, ",")[0], port)
}

func (s *site) mustApply(t *testing.T, manifest string) {
	t.Helper()
	if r := s.apply(t, "---\n"+manifest); r.Code != 0 {
		t.Fatalf("apply %s: %s", manifest, r.Stderr)
	}
}

func (s *site) addServiceCIDR(t *testing.T) {
	outOfRange := func(why string) {
		t.Helper()
		if r := s.apply(t, "---\n"+serviceAt("refused", "10.99.0.8", 80)); !strings.Contains(r.Stderr, "not in the valid range") {
			t.Errorf("%s: %+v", why, r)
		}
	}
	outOfRange("without the range")
	s.mustApply(t, serviceCIDR("more", `10.99.0.0/24, "fd99::/64"`))
	s.server.Kubectl("wait", "--for=condition=Ready", "servicecidr/more")
	s.mustApply(t, serviceAt("more", `10.99.0.7, "fd99::7"`, 80))
	s.server.Kubectl("get", "ipaddresses", "10.99.0.7", "fd99::7")
	var commands []string
	for _, network := range []string{"10.99.0.", "fd99::"} {
		commands = append(commands, "both "+at(network+"7", 80), "answers refused probe ask http "+at(network+"8", 80))
	}
	for i, pod := range s.pods(t) {
		s.inPod(t, pod, append(commands, "answers ^more.default probe lookup ptr fd99::7")...)
		s.onHost(t, s.nodes()[i], commands...)
	}

	s.server.Kubectl("delete", "servicecidr", "more", "--wait=false")
	s.server.Kubectl("wait", "--for=condition=Ready=false", "servicecidr/more")
	outOfRange("while the range is deleted")
	s.onHost(t, s.agent, commands...)
	s.server.Kubectl("delete", "service", "more")
	s.server.Kubectl("wait", "--for=delete", "servicecidr/more", "--timeout=60s")
	for _, h := range s.nodes() {
		s.onHost(t, h, "answers unreachable probe ask http 10.99.0.8:80")
	}
}

// overlapNetwork adds a range with the address of a host that is not a node, which only the nodes can
// notice. The host must stay reachable, even if a service asks for its address.
func (s *site) overlapNetwork(t *testing.T, outside *host.Host) {
	neighbour := netip.MustParseAddr("192.0.2.200")
	outside.Configure("ip address add 192.0.2.200/24 dev eth0")
	s.mustApply(t, serviceCIDR("lan", "192.0.2.128/25"))
	s.server.Kubectl("wait", "--for=condition=Ready", "servicecidr/lan")
	for _, h := range s.nodes() {
		eventually(t, h.NodeName+" warns", func() error {
			if !strings.Contains(h.Log(), "range=192.0.2.128/25") {
				return fmt.Errorf("no warning in %s", h.Log())
			}
			return nil
		})
	}
	s.mustApply(t, serviceAt("thief", neighbour.String(), 8080))
	// Nodes apply changes in order, so they know the first service when the second one works.
	s.mustApply(t, serviceAt("later", "10.43.0.77", 80))
	for _, pod := range s.pods(t) {
		s.inPod(t, pod, "both 10.43.0.77:80", "answers '^0$' sh -c 'probe ask http 192.0.2.200:8080 | grep -c ^web'", "probe ask http 192.0.2.200:8080")
	}
}

// TestServersAddFamily restarts servers with a second family, one after the other. The last one has a
// mistake in its ranges at first.
func TestServersAddFamily(t *testing.T) {
	t.Parallel()
	lan := host.NewNetworkOf(t, host.IPv6First)
	s := newSite(t, host.Config{Network: lan}, host.Config{Network: lan})
	last := host.New(t, host.Config{Network: lan, NodeName: "three"})
	s.server.Start(host.IPv6.Flags()...)
	for h, flags := range map[*host.Host][]string{s.agent: nil, last: {"--disable-agent"}} {
		token, _ := createToken(s.server, "--role", "server")
		h.Start(append(flags, "--server", s.server.URL(), "--token", token)...)
	}
	(&trio{}).awaitServers(t, s.server, allVote)
	for _, h := range s.nodes() {
		h.Stop()
		h.Start(host.IPv6First.Flags()...)
	}
	last.Stop()
	eventually(t, "the cluster has both families", func() error {
		if r := s.server.Run("kubectl", "get", "servicecidr", "kubernetes"); !strings.Contains(r.Stdout, "10.43.0.0/16") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	last.Launch("--disable-agent", "--cluster-cidr", "fd42::/48,10.24.0.0/16", "--service-cidr", "fd43::/112,10.43.0.0/16")
	if err := last.Wait(); err == nil || !strings.Contains(last.Log(), "start with --cluster-cidr fd42::/48,10.42.0.0/16") {
		t.Errorf("a server with another range: %v", err)
	}
	last.Start(append(host.IPv6First.Flags(), "--disable-agent")...)
	s.server.Kubectl("wait", "nodes", "--all", "--for=jsonpath={.spec.podCIDRs[1]}", "--timeout=60s")
	s.deploy(t)
	s.hasFamilies(t, host.IPv6First)
	s.connected(t)
}
