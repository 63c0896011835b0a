package e2e

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/test/e2e/host"
)

// site is a server and an agent for tests of their networks. Each runs a pod of the service web.
type site struct {
	server, agent *host.Host
	// probe is the path of the program for commands on hosts.
	probe string
}

func newSite(t *testing.T, server, agent host.Config) *site {
	t.Helper()
	server.NodeName, agent.NodeName = "one", "two"
	s := &site{server: host.New(t, server), agent: host.New(t, agent)}
	s.probe = filepath.Join(s.server.Dir, "probe")
	program, err := host.BuildProgram("skiff/test/e2e/probe")
	if err == nil {
		err = os.WriteFile(s.probe, program, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *site) nodes() []*host.Host { return []*host.Host{s.server, s.agent} }

// deploy starts the pods.
func (s *site) deploy(t *testing.T) {
	t.Helper()
	manifest, err := filepath.Abs("testdata/site/web.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range s.nodes() {
		h.ImportBox()
	}
	s.server.Kubectl("apply", "-f", manifest)
	s.awaitPods(t)
}

// serveOn runs `probe serve` on a host until the end of the test.
func (s *site) serveOn(t *testing.T, h *host.Host) {
	t.Helper()
	server := h.Command(t.Context(), s.probe, "serve")
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // killed with the test's context
}

// untouched returns a function that checks that the containers have not changed.
func (s *site) untouched(t *testing.T) func() {
	before := containers(s.server, "app=web")
	return func() {
		t.Helper()
		if after := containers(s.server, "app=web"); after != before {
			t.Errorf("containers before:\n%safter:\n%s", before, after)
		}
	}
}

// apply applies a manifest, and returns the result.
func (s *site) apply(t *testing.T, manifest string) host.Result {
	cmd := s.server.Command(t.Context(), "kubectl", "apply", "-f", "-")
	cmd.Stdin = strings.NewReader(manifest)
	return s.server.Finish(cmd)
}

// replacePods replaces the pods with new ones.
func (s *site) replacePods(t *testing.T) {
	t.Helper()
	s.server.Kubectl("delete", "pods", "-l", "app=web")
	s.awaitPods(t)
}

func (s *site) awaitPods(t *testing.T) {
	t.Helper()
	eventually(t, "each node runs a pod", func() error {
		pods := s.pods(t)
		if len(pods) != 2 || slices.ContainsFunc(pods, func(p corev1.Pod) bool { return p.Status.Phase != corev1.PodRunning }) {
			return fmt.Errorf("%s", s.server.Kubectl("get", "pods", "-o", "wide"))
		}
		return nil
	})
}

// pods returns the server's pod and the agent's.
func (s *site) pods(t *testing.T) []corev1.Pod {
	t.Helper()
	var list corev1.PodList
	if err := json.Unmarshal([]byte(s.server.Kubectl("get", "pods", "-l", "app=web", "-o", "json")), &list); err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(list.Items, func(a, b corev1.Pod) int { return strings.Compare(a.Spec.NodeName, b.Spec.NodeName) })
	return list.Items
}

// clusterIPs returns the addresses of a service.
func (s *site) clusterIPs(name string) []string {
	return strings.Fields(s.server.Kubectl("get", "service", name, "-o", "jsonpath={.spec.clusterIPs[*]}"))
}

// hasAddresses waits until a node has these addresses.
func (s *site) hasAddresses(t *testing.T, h *host.Host, want ...netip.Addr) {
	t.Helper()
	eventually(t, "the addresses of "+h.NodeName+" are known", func() error {
		r := s.server.Run("kubectl", "get", "node", h.NodeName, "-o", `jsonpath={.status.addresses[?(@.type=="InternalIP")].address}`)
		if r.Code != 0 || "["+r.Stdout+"]" != fmt.Sprint(want) {
			return fmt.Errorf("%s, not %v %s", r.Stdout, want, r.Stderr)
		}
		return nil
	})
}

// shellFunctions are for the scripts of inPod and onHost.
const shellFunctions = `set -e
# answers PATTERN COMMAND... fails unless the command prints a matching line.
answers() { want=$1; shift; got=$("$@" 2>&1) || true; echo "$got" | grep -q -e "$want" || { echo "$*: $got, want $want" >&2; exit 1; }; }
# both ADDRESS fails unless both pods answer there, over TCP and UDP.
both() { for p in http udp; do answers '^2$' sh -c "probe ask $p '$1' 25 | cut -d' ' -f1 | sort -u | grep -c ^web"; done; }
`

// inPod waits until shell commands succeed in a pod.
func (s *site) inPod(t *testing.T, pod corev1.Pod, commands ...string) {
	t.Helper()
	succeeds(t, s.server, "in the pod on "+pod.Spec.NodeName, "kubectl", "exec", pod.Name, "--", "sh", "-c", shellFunctions+strings.Join(commands, "\n"))
}

// onHost waits until shell commands succeed on a host.
func (s *site) onHost(t *testing.T, h *host.Host, commands ...string) {
	t.Helper()
	succeeds(t, h, "on "+h.NodeName, "sh", "-c", "PATH="+filepath.Dir(s.probe)+":$PATH\n"+shellFunctions+strings.Join(commands, "\n"))
}

func succeeds(t *testing.T, h *host.Host, where, name string, args ...string) {
	t.Helper()
	eventually(t, "commands succeed "+where, func() error {
		if r := h.Run(name, args...); r.Code != 0 {
			return fmt.Errorf("%s", r.Stderr)
		}
		return nil
	})
}

// at returns an address with a port, quoted for the shell.
func at(address any, port uint16) string {
	return "'" + netip.AddrPortFrom(netip.MustParseAddr(fmt.Sprint(address)), port).String() + "'"
}

// connected checks that pods and nodes reach the pods, directly and through the service, at all of
// their addresses and with large transfers.
func (s *site) connected(t *testing.T) {
	t.Helper()
	pods := s.pods(t)
	var service []string
	for _, ip := range s.clusterIPs("web") {
		service = append(service, "both "+at(ip, 80))
	}
	for i, pod := range pods {
		own, direct := slices.Clone(service), slices.Clone(service)
		for family, peer := range pods[1-i].Status.PodIPs {
			to := at(peer.IP, 8080)
			own = append(own, fmt.Sprintf("answers ' answers %s$' probe ask http %s", pod.Status.PodIPs[family].IP, to),
				"probe transfer "+to+" 1000000", "probe echo "+to+" 9000")
			direct = append(direct, "probe transfer "+to+" 1000000")
		}
		s.inPod(t, pod, own...)
		s.onHost(t, s.nodes()[i], direct...)
	}
}
