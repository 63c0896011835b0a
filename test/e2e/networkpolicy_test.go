package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/nftables"
	corev1 "k8s.io/api/core/v1"

	"skiff/test/e2e/host"
)

// applyText applies a manifest, which must not cause warnings.
func applyText(t *testing.T, h *host.Host, manifest string) {
	t.Helper()
	cmd := h.Command(t.Context(), "kubectl", "apply", "-f", "-")
	cmd.Stdin = strings.NewReader(manifest)
	if r := h.Finish(cmd); r.Code != 0 || r.Stderr != "" {
		t.Fatal(r.Stderr)
	}
}

// prints waits until the output of kubectl contains texts.
func prints(t *testing.T, h *host.Host, args string, want ...string) {
	t.Helper()
	eventually(t, "kubectl "+args, func() error {
		r := h.Run("kubectl", strings.Fields(args)...)
		for _, text := range want {
			if !strings.Contains(r.Stdout, text) {
				return fmt.Errorf("no %q in:\n%s%s", text, r.Stdout, r.Stderr)
			}
		}
		return nil
	})
}

// reaches returns commands that check whether a pod's addresses answer. A dropped packet only shows as a timeout.
func reaches(want bool, protocol string, pod corev1.Pod) (commands []string) {
	for _, ip := range pod.Status.PodIPs {
		command := "probe ask " + protocol + " " + at(ip.IP, 8080)
		if !want {
			command = "if timeout 0.7 " + command + "; then echo " + ip.IP + " answers >&2; exit 1; fi"
		}
		commands = append(commands, command)
	}
	return commands
}

// TestNetworkPolicies checks in both families what upstream's specs do not: new pods, restarts, DNS and cluster-wide policies.
func TestNetworkPolicies(t *testing.T) {
	t.Parallel()
	lan := host.NewNetworkOf(t, host.DualStack)
	s := newSite(t, host.Config{Network: lan}, host.Config{Network: lan})
	flags := append(host.DualStack.Flags(), "--enable", "admin-network-policy")
	s.server.Start(flags...)
	s.agent.StartAgent(s.server)
	s.deploy(t)
	one, two := s.pods(t)[0], s.pods(t)[1]
	s.inPod(t, one, reaches(true, "http", two)...)

	applyFile(t, s.server, "testdata/policies/policies.yaml")
	s.inPod(t, one, reaches(false, "http", two)...)
	s.server.Kubectl("label", "pod", one.Name, "role=friend")
	s.inPod(t, one, append(reaches(true, "http", two), reaches(false, "udp", two)[0], "probe lookup host web.default.svc.cluster.local.")...)
	s.inPod(t, one, "! timeout 0.7 probe ask http "+at(s.server.Addr, 10256))
	// The pod reaches itself through the service, and its node reaches it.
	s.inPod(t, two, "answers "+two.Name+" sh -c \"for i in 1 2 3 4; do timeout 0.3 probe ask http "+at(s.clusterIPs("web")[0], 80)+"; done\"")
	s.onHost(t, s.agent, reaches(true, "udp", two)...)
	prints(t, s.server, "describe netpol web", "Pods:\n", one.Name+"  "+one.Status.PodIP, two.Name)
	prints(t, s.server, "get --raw /api/v1/nodes/two/proxy/metrics",
		`skiff_network_policy_packets_total{action="allow",direction="ingress",kind="NetworkPolicy",namespace="default",policy="web"}`)

	// The very first packet of a new pod.
	s.server.Kubectl("run", "early", "--image", host.BoxImage, "--restart", "Never", "--", "timeout", "0.7", "probe", "ask", "http", s.agent.Addr.String()+":10256")
	prints(t, s.server, "get pod early", "Error")

	s.clusterPolicies(t, one, two)
	s.policiesSurvive(t, one, flags)

	s.server.Kubectl("delete", "networkpolicies", "--all")
	s.awaitPods(t)
	s.inPod(t, one, reaches(true, "udp", s.pods(t)[1])...)
}

func (s *site) clusterPolicies(t *testing.T, one, two corev1.Pod) {
	applyText(t, s.server, `
apiVersion: policy.networking.k8s.io/v1alpha1
kind: AdminNetworkPolicy
metadata: {name: no-tcp}
spec:
  priority: 10
  subject: {namespaces: {}}
  ingress: [{action: Deny, from: [{namespaces: {}}], ports: [{portNumber: {protocol: TCP, port: 8080}}]}]
---
apiVersion: policy.networking.k8s.io/v1beta1
kind: ClusterNetworkPolicy
metadata: {name: udp}
spec:
  tier: Admin
  priority: 20
  subject: {namespaces: {}}
  ingress: [{action: Accept, from: [{namespaces: {}}]}]`)
	s.inPod(t, one, append(reaches(true, "udp", two), reaches(false, "http", two)[0])...)
	applyExamples(t, s.server, "guides/network-policies.md", "admin-network-policy")
	s.server.Kubectl("delete", "adminnetworkpolicies,clusternetworkpolicies", "--all")
}

// policiesSurvive checks that the agent's pod stays isolated after a flush of the rules, and after a reboot without the server.
func (s *site) policiesSurvive(t *testing.T, one corev1.Pod, flags []string) {
	isolated := func() error {
		return s.agent.Inside(func() error {
			conn := &nftables.Conn{}
			elements, err := conn.GetSetElements(&nftables.Set{Table: &nftables.Table{Family: nftables.TableFamilyINet, Name: "skiff-policy"}, Name: "ingress-ipv4-self"})
			if err == nil && len(elements) != 1 {
				err = fmt.Errorf("%d pods are isolated", len(elements))
			}
			return err
		})
	}
	if err := s.agent.Inside(func() error {
		conn := &nftables.Conn{}
		conn.DelTable(&nftables.Table{Family: nftables.TableFamilyINet, Name: "skiff-policy"})
		return conn.Flush()
	}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the rules are restored", isolated)

	s.server.Stop()
	s.agent.Stop()
	if err := isolated(); err != nil {
		t.Errorf("after a stop: %v", err)
	}
	s.agent.PowerCut()
	s.agent.ResumeAgent()
	eventually(t, "the pod is isolated without the server", isolated)
	s.server.Start(flags...)
	eventually(t, "the pod has its new address", func() error {
		if r := s.server.Run("kubectl", "exec", one.Name, "--", "sh", "-ec", strings.Join(reaches(true, "http", s.pods(t)[1]), "\n")); r.Code != 0 {
			return fmt.Errorf("%s", r.Stderr)
		}
		return nil
	})
}
