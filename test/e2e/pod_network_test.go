package e2e

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// cniPlugins has the reference plugins, from Debian's containernetworking-plugins.
const cniPlugins = "/usr/lib/cni"

// switching is a server and an agent whose network is replaced.
type switching struct {
	*cluster
	two *host.Host
	// dir has the CNI directories of both.
	dir string
}

// TestPodNetwork takes a cluster with running pods from the built-in network to one of the reference plugins, and back.
func TestPodNetwork(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(cniPlugins); err != nil {
		t.Fatalf("%v: run scripts/deps --tests", err)
	}
	s := &switching{dir: t.TempDir()}
	s.cluster = newCluster(t, s.flags("box")...)
	s.agentFlags = s.flags("two")
	s.join(t, s.lan, "two")
	s.two = s.further[0]
	s.serveOutside(t)
	pods := strings.NewReplacer("CONF_DIR", s.conf("two", ""), "OUTSIDE_IP", s.outside.Addr.String()).Replace(contentOfFile(t, "testdata/network/pods.yaml"))
	write(t, filepath.Join(s.dir, "pods.yaml"), pods)
	s.node.Kubectl("apply", "-f", filepath.Join(s.dir, "pods.yaml"))
	s.node.Kubectl("rollout", "status", "daemonset/web", "--timeout=60s")
	s.node.Kubectl("wait", "--for=condition=Ready", "pod/installer", "--timeout=60s")
	for _, step := range []struct {
		name string
		test func(*testing.T)
	}{{"built in", s.builtIn}, {"no proxy", s.withoutProxy}, {"another network", s.other}, {"broken", s.broken}, {"back", s.back}} {
		if !t.Run(step.name, step.test) {
			return
		}
	}
}

func (s *switching) conf(node, file string) string { return filepath.Join(s.dir, node, "net.d", file) }

func (s *switching) flags(node string) []string {
	return []string{"--cni-conf-dir", s.conf(node, ""), "--cni-bin-dir", filepath.Join(s.dir, node, "bin"), "--cni-bin-dir", cniPlugins}
}

// serveOutside answers on the router with the client's address.
func (s *switching) serveOutside(t *testing.T) {
	var listener net.Listener
	if err := s.outside.Inside(func() (err error) { listener, err = net.Listen("tcp", ":8080"); return err }); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RemoteAddr) })}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
}

func (s *switching) restart(flags ...string) {
	s.node.Stop()
	s.node.Start(append(append(s.flags("box"), "--tls-san", serverName), flags...)...)
}

// web returns a field of the web pod on a node.
func (s *switching) web(node, field string) string {
	return s.node.Kubectl("get", "pods", "-l", "app=web", "--field-selector", "spec.nodeName="+node, "-o", "jsonpath={.items[0]"+field+"}")
}

// inWeb returns the arguments of kubectl that run a command in the web pod on the agent.
func (s *switching) inWeb(command ...string) []string {
	return append([]string{"exec", s.web("two", ".metadata.name"), "--"}, command...)
}

// awaitMatch waits until the output of a command matches a pattern or, if that begins with "!", no longer matches it.
func awaitMatch(t *testing.T, h *host.Host, pattern, name string, args ...string) {
	t.Helper()
	expr, absent := strings.CutPrefix(pattern, "!")
	eventually(t, fmt.Sprint(h.NodeName, ": ", name, args, " shows ", pattern), func() error {
		if r := h.Run(name, args...); regexp.MustCompile(expr).MatchString(r.Stdout+r.Stderr) == absent || absent && r.Code != 0 {
			return fmt.Errorf("%s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
}

// connected checks that the agent's pod has an address with a prefix, and that the API server, DNS and services work with that.
func (s *switching) connected(t *testing.T, prefix string) {
	t.Helper()
	name := s.web("two", ".metadata.name")
	awaitMatch(t, s.node, "^True "+regexp.QuoteMeta(prefix), "kubectl", "get", "pod", name, "-o", `jsonpath={.status.conditions[?(@.type=="Ready")].status} {.status.podIP}`)
	awaitMatch(t, s.node, name, "kubectl", "get", "--raw", "/api/v1/namespaces/default/pods/"+name+":8080/proxy/")
	awaitMatch(t, s.node, s.web("box", ".metadata.name"), "kubectl", s.inWeb("probe", "ask", "http", "web:80", "10")...)
	awaitMatch(t, s.node, "not an address of this node or its pods", "kubectl", "create", "quota", "asks-the-router")
}

func (s *switching) builtIn(t *testing.T) {
	awaitMatch(t, s.two, "tbf .* rate 8Mbit", "tc", "qdisc")
	const inEach = `for ns in /run/netns/cni-*; do nsenter -n$ns ip address show eth0 2>&1 | grep -q " $0/" && echo found && nsenter -n$ns $1; done`
	awaitMatch(t, s.node, "found", "kubectl", "exec", "installer", "--", "sh", "-c", inEach, s.web("two", ".status.podIP"), "true")
	awaitMatch(t, s.two, "tbf .* rate 16Mbit", "sh", "-c", inEach, s.web("two", ".status.podIP"), "tc qdisc")

	// The installer's mount has published the configuration. Chain a plugin into it, as a service mesh does.
	file := s.conf("two", "10-skiff.conflist")
	list := contentOfFile(t, file)
	end := strings.LastIndex(list, "]")
	write(t, file, list[:end]+`, {"type": "tuning", "sysctl": {"net.core.somaxconn": "777"}}`+list[end:])
	write(t, s.conf("two", "05-flannel.conflist"), `{"cniVersion": "1.0.0", "name": "cbr0", "plugins": [{"type": "flannel"}]}`)
	s.two.Stop()
	s.two.ResumeAgent(append(s.flags("two"), "--mtu", "1400")...)
	s.node.Kubectl("delete", "pod", s.web("two", ".metadata.name"))
	s.node.Kubectl("rollout", "status", "daemonset/web", "--timeout=60s")
	awaitMatch(t, s.node, "^777\n1400\n", "kubectl", s.inWeb("cat", "/proc/sys/net/core/somaxconn", "/sys/class/net/eth0/mtu")...)
	awaitMatch(t, s.node, "two pod networks: pods use the built-in one, and not .*05-flannel", "skiff", "status", "--all", "-o", "json")
	if err := os.Remove(s.conf("two", "05-flannel.conflist")); err != nil {
		t.Fatal(err)
	}
}

func (s *switching) withoutProxy(t *testing.T) {
	s.restart("--disable", "proxy")
	for _, h := range []*host.Host{s.node, s.two} {
		awaitMatch(t, h, "!map services", "nft", "list", "ruleset")
		awaitMatch(t, h, `!10\.43\.0\.0`, "ip", "route", "show", "table", "all")
	}
	awaitMatch(t, s.node, "^"+s.two.Addr.String()+":", "kubectl", s.inWeb("probe", "ask", "http", s.outside.Addr.String()+":8080")...)
	awaitMatch(t, s.node, `^10\.43\.`, "kubectl", s.inWeb("probe", "lookup", "host", "web")...)
	awaitMatch(t, s.node, "server: "+s.node.URL(), "kubectl", "get", "configmap", "-n", "kube-public", "cluster-info", "-o", "yaml")
}

// otherSubnets are those of the other network. The agent's is in the server's podCIDR.
var otherSubnets = map[string]string{"box": "10.42.200.0/24", "two": "10.42.0.128/25"}

func (s *switching) otherList(node string) string {
	return fmt.Sprintf(`{"cniVersion": "1.0.0", "name": "other", "plugins": [{"type": "ptp",
		"ipam": {"type": "host-local", "subnet": %q, "routes": [{"dst": "0.0.0.0/0"}], "dataDir": %q}}]}`, otherSubnets[node], filepath.Join(s.dir, node, "ipam"))
}

// route adds or deletes the routes of the other network.
func (s *switching) route(t *testing.T, verb string) {
	for from, to := range map[*host.Host]*host.Host{s.node: s.two, s.two: s.node} {
		if r := from.Run("ip", "route", verb, otherSubnets[to.NodeName], "via", to.Addr.String()); r.Code != 0 {
			t.Fatal(r.Stderr)
		}
	}
}

func (s *switching) other(t *testing.T) {
	s.restart("--disable", "pod-network")
	awaitMatch(t, s.node, `(?s)(has no network configuration yet.*){2}`, "kubectl", "get", "nodes", "-o", "jsonpath={..message}")
	awaitMatch(t, s.node, "install a pod network", "skiff", "status", "--all", "-o", "json")
	awaitMatch(t, s.node, `podSubnet: 10\.42\.0\.0/16`, "kubectl", "get", "configmap", "-n", "kube-system", "kubeadm-config", "-o", "yaml")
	for _, h := range []*host.Host{s.node, s.two} {
		awaitMatch(t, h, "!skiff|skv", "ip", "link")
		awaitMatch(t, h, `!table netdev|ip saddr 10\.42\.0\.0/16 goto masquerade-any`, "nft", "list", "ruleset")
		if err := os.MkdirAll(s.conf(h.NodeName, ""), 0o755); err != nil {
			t.Fatal(err)
		}
		write(t, s.conf(h.NodeName, "10-other.conflist"), s.otherList(h.NodeName))
	}
	awaitMatch(t, s.node, "!skiff", "find", s.dir, "-name", "*skiff*", "-printf", "%f")
	s.route(t, "add")
	s.connected(t, "10.42.0.13")
}

func (s *switching) broken(t *testing.T) {
	ready := []string{"get", "node", "two", "-o", `jsonpath={.spec.taints[*].effect}/{.status.conditions[?(@.type=="Ready")]['status','message']}`}
	before := s.web("two", ".status")
	write(t, s.conf("two", "10-other.conflist"), "{")
	// A new pod makes the node look at once.
	s.node.Kubectl("run", "later", "--image", host.BoxImage, "--overrides", `{"spec": {"nodeName": "two", "terminationGracePeriodSeconds": 0}}`, "--", "sleep", "inf")
	awaitMatch(t, s.node, "^NoSchedule NoExecute/False .*10-other.conflist is invalid", "kubectl", ready...)
	if err := os.RemoveAll(s.conf("two", "")); err != nil { // containerd would exit
		t.Fatal(err)
	}
	if err := os.Mkdir(s.conf("two", ""), 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, s.conf("two", "10-other.conflist"), s.otherList("two"))
	s.node.Kubectl("wait", "--for=condition=Ready", "pod/later", "node/two", "--timeout=60s")
	s.node.Kubectl("delete", "pod", "later")
	if after := s.web("two", ".status"); after != before {
		t.Errorf("the status of the running pod has changed from %s to %s", before, after)
	}
}

func (s *switching) back(t *testing.T) {
	s.route(t, "del")
	// Deleting the other network's links takes the place of a reboot.
	const deleteLinks = `for link in $(ip -o -4 address | awk '/ 10\.42\./ { print $2 }'); do ip link delete $link; done`
	s.node.Run("sh", "-c", deleteLinks)
	s.two.Run("sh", "-c", deleteLinks)
	s.restart()
	s.connected(t, "10.42.1.")
	awaitMatch(t, s.node, "!kubeadm-config|cluster-info", "kubectl", "get", "configmaps", "-A")
	awaitMatch(t, s.node, "!.", "find", s.dir, "-path", "*/ipam/*", "-name", "10.*")
}
