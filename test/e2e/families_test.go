package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/test/e2e/host"
)

// TestFamilies runs clusters of IPv6 and of both families. Their second node is a server that takes the
// ranges from the cluster, or an agent.
func TestFamilies(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		network, cluster host.Families
		overlay          string
		servers          bool
	}{
		"IPv6 only":          {host.IPv6, host.IPv6, "vxlan", true},
		"IPv6 first":         {host.IPv6First, host.IPv6First, "host-gw", false},
		"boxes without IPv6": {host.IPv4, host.DualStack, "vxlan", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lan := host.NewNetworkOf(t, c.network)
			outside := host.New(t, host.Config{Network: lan, NodeName: "outside"})
			box := host.Config{Network: lan, Gateway: outside.Addr}
			s := newSite(t, box, box)
			flags := append(c.cluster.Flags(), "--overlay", c.overlay)
			if r := s.server.Run("skiff", append([]string{"check"}, flags...)...); !strings.Contains(r.Stdout, " "+s.server.Addr.String()+" ") {
				t.Errorf("skiff check does not find the address:\n%s%s", r.Stdout, r.Stderr)
			}
			s.server.Start(flags...)
			if c.servers {
				token, _ := createToken(s.server, "--role", "server")
				s.agent.Start("--server", s.server.URL(), "--token", token)
			} else {
				s.agent.StartAgent(s.server)
			}
			s.deploy(t)
			s.hasFamilies(t, c.cluster)
			s.connected(t)
			s.exposed(t, outside)
			s.noSpoofing(t)
			s.explainsPull(t, c.network)

			s.agent.Renumber()
			s.hasAddresses(t, s.agent, s.agent.Addrs()...)
			s.connected(t)
		})
	}
}

// hasFamilies checks the addresses of nodes, pods and the service, their names, and the way to the API.
func (s *site) hasFamilies(t *testing.T, want host.Families) {
	t.Helper()
	service := s.clusterIPs("web")
	if familiesOf(service) != want {
		t.Fatalf("the service has %v, want the families %s", service, want)
	}
	// The API server answers plain HTTP with a complaint.
	commands := []string{"answers HTTPS probe ask http kubernetes.default:443"}
	for _, ip := range service {
		commands = append(commands, fmt.Sprintf("answers '^%s$' probe lookup host web", ip), "answers ^web.default probe lookup ptr "+ip)
	}
	for i, pod := range s.pods(t) {
		s.hasAddresses(t, s.nodes()[i], s.nodes()[i].Addrs()...)
		var ips []string
		for _, ip := range pod.Status.PodIPs {
			ips = append(ips, ip.IP)
		}
		if familiesOf(ips) != want {
			t.Fatalf("pod %s has %v, want the families %s", pod.Name, ips, want)
		}
		s.inPod(t, pod, commands...)
	}
}

func familiesOf(addresses []string) (f host.Families) {
	for _, a := range addresses {
		if strings.Contains(a, ":") {
			f += host.IPv6
		} else {
			f += host.IPv4
		}
	}
	return f
}

// exposed checks node ports, host ports and masquerading, in each family of the boxes.
func (s *site) exposed(t *testing.T, outside *host.Host) {
	t.Helper()
	s.serveOn(t, outside)
	for i, pod := range s.pods(t) {
		node := s.nodes()[i]
		var in, out, local []string
		for family, a := range node.Addrs() {
			client, loopback := outside.Addrs()[family], "127.0.0.1"
			if a.Is6() {
				loopback = "::1"
			}
			in = append(in, "both "+at(a, 30080), fmt.Sprintf("answers '^%s answers %s$' probe ask http %s", pod.Name, client, at(a, 18080)))
			out = append(out, fmt.Sprintf("answers ' answers %s$' probe ask http %s", a, at(client, 8080)))
			local = append(local, "probe ask http "+at(loopback, 30080)+" 10", "probe ask http "+at(loopback, 18080))
		}
		s.onHost(t, outside, in...)
		s.inPod(t, pod, out...)
		s.onHost(t, node, local...)
	}
}

// noSpoofing checks that a pod cannot send packets with the IPv6 address of another one. The receiver
// counts what it gets, because the replies would never reach the sender.
func (s *site) noSpoofing(t *testing.T) {
	t.Helper()
	pods := s.pods(t)
	i := slices.IndexFunc(pods[0].Status.PodIPs, func(ip corev1.PodIP) bool { return strings.Contains(ip.IP, ":") })
	own, peer := pods[0].Status.PodIPs[i].IP, pods[1].Status.PodIPs[i].IP
	pid := s.server.Run("sh", "-c", "grep -l -s -z -x HOSTNAME="+pods[0].Name+" /proc/[0-9]*/environ | head -n 1 | cut -d/ -f3").Stdout
	enter := "nsenter --net=/proc/" + strings.TrimSpace(pid) + "/ns/net "
	s.onHost(t, s.server,
		enter+"ip address replace "+own+"99/128 dev eth0 nodad preferred_lft 0",
		"answers '1 packets transmitted' "+enter+"busybox ping -c 1 -W 1 -I "+own+"99 "+peer,
		enter+"busybox ping -c 1 -W 5 -I "+own+" "+peer)
	s.inPod(t, pods[1], "answers '^Icmp6InEchos[[:space:]]*1$' cat /proc/net/snmp6")
}

// explainsPull checks the error for a registry of a family that the boxes do not have.
func (s *site) explainsPull(t *testing.T, boxes host.Families) {
	t.Helper()
	c, ok := map[host.Families]struct{ registry, advice string }{
		host.IPv6: {"198.51.100.1:5000", "this box only has IPv6, but the registry needs IPv4"},
		host.IPv4: {"[2001:db8:9::1]:5000", "this box only has IPv4, but the registry needs IPv6"},
	}[boxes]
	if !ok {
		return
	}
	s.server.Kubectl("run", "far", "--image", c.registry+"/app:v1")
	eventually(t, "the pod says what the box needs", func() error {
		if status := s.server.Kubectl("get", "pod", "far", "-o", "jsonpath={.status.containerStatuses}"); !strings.Contains(status, c.advice) {
			return errors.New(status)
		}
		return nil
	})
	if r := s.server.Run("skiff", "images", "pull", c.registry+"/app:v1"); !strings.Contains(r.Stderr, c.advice) {
		t.Errorf("skiff images pull: %+v", r)
	}
}
