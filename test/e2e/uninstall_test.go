package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"

	"skiff/runtime/instance"
	"skiff/test/e2e/host"
)

// TestUninstall checks that uninstall removes everything that a server has created, and nothing
// else, both while the server runs and after it has stopped.
func TestUninstall(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	letter := filepath.Join(h.Dir, "letter")
	if err := os.WriteFile(letter, []byte("dear"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := h.Inside(makeForeign); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := h.Inside(removeForeign); err != nil {
			t.Error(err)
		}
	})
	before := h.State()
	h.Start("--external-ip-cidr", "203.0.113.0/24")
	h.ImportBox()
	h.Kubectl("create", "deployment", "web", "--image="+host.BoxImage, "--replicas=2", "--", "probe", "serve")
	h.Kubectl("expose", "deployment", "web", "--port=80", "--target-port=8080", "--type=NodePort", "--external-ip=203.0.113.1")
	h.Kubectl("run", "port", "--image="+host.BoxImage, `--overrides={"spec":{"containers":[{"name":"port","image":"`+host.BoxImage+`","command":["probe","serve"],"ports":[{"containerPort":8080,"hostPort":18080}]}]}}`)
	h.Kubectl("rollout", "status", "deployment/web", "--timeout=60s")
	h.Kubectl("wait", "--for=condition=Ready", "pod/port", "--timeout=60s")

	uninstall(t, h, before, "removed "+h.DataDir+" (a server, with its cluster)")
	if _, err := os.Stat(letter); err != nil {
		t.Error(err)
	}

	// A second run has nothing to do, and a new server creates a new cluster.
	h.Skiff("uninstall", "--yes")
	h.Start()
	if out := h.Kubectl("get", "pods"); out != "" {
		t.Errorf("a new cluster has pods:\n%s", out)
	}
}

// uninstall removes everything that was created on a host with a running process.
func uninstall(t *testing.T, h *host.Host, before host.State, says string) {
	t.Helper()
	if out := h.Skiff("uninstall", "--yes", "--delete-data"); !strings.Contains(out, says) || strings.Count(out, "\n") != 1 {
		t.Errorf("output of uninstall: %q", out)
	}
	if err := h.Wait(); err != nil {
		t.Errorf("the stopped process: %v", err)
	}
	if missing := before.Minus(h.State()); len(missing) > 0 {
		t.Errorf("removed items that skiff did not create: %q", missing)
	}
	if left := h.State().Minus(before); len(left) > 0 {
		t.Errorf("left: %q", left)
	}
	if _, err := os.Stat(h.DataDir); !os.IsNotExist(err) {
		t.Errorf("%s is still there, or: %v", h.DataDir, err)
	}
}

// TestUninstallAgent removes everything that a node has created on its box, which had pods and an
// overlay to other nodes, and the node from the cluster.
func TestUninstallAgent(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	server, two := host.New(t, host.Config{Network: lan}), host.New(t, host.Config{Network: lan, NodeName: "two"})
	if err := two.Inside(makeForeign); err != nil {
		t.Fatal(err)
	}
	before := two.State()
	server.Start()
	alone := ways(server)
	join := []string{"--server", server.URL(), "--token", server.Token()}
	if r := two.Run("skiff", append([]string{"check"}, join...)...); r.Code != 0 || !regexp.MustCompile(`(?m)^server +ok`).MatchString(r.Stdout) {
		t.Errorf("check fails on a box that can run an agent: code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	two.StartAgent(server)
	if r := two.Run("skiff", append([]string{"check"}, join...)...); r.Code != 0 || !strings.Contains(r.Stdout, "10250 is used by this data directory's skiff") {
		t.Errorf("check of the directory that an agent runs from: code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	two.ImportBox()
	server.Kubectl("cordon", "box")
	server.Kubectl("create", "deployment", "web", "--image="+host.BoxImage, "--replicas=2", "--", "probe", "serve")
	server.Kubectl("expose", "deployment", "web", "--port=80", "--target-port=8080", "--type=NodePort")
	server.Kubectl("rollout", "status", "deployment/web", "--timeout=60s")
	made := strings.Join(two.State().Minus(before), "\n")
	for _, want := range []string{instance.Of(two.DataDir).Overlay(), instance.Of(two.DataDir).Bridge()} {
		if !strings.Contains(made, want) {
			t.Errorf("the agent did not create %s:\n%s", want, made)
		}
	}

	uninstall(t, two, before, "removed "+two.DataDir+" (an agent, the node two of another box's cluster)")
	if err := two.Inside(removeForeign); err != nil {
		t.Fatal(err)
	}
	if left := two.Left(); len(left) > 0 { // mounts, cgroups, files, processes
		t.Errorf("left: %q", left)
	}
	eventually(t, "the node is gone", func() error {
		if nodes := server.Kubectl("get", "nodes", "-o", "name"); nodes != "node/box\n" {
			return errors.New(nodes)
		}
		return nil
	})
	eventually(t, "the server removes the routes to the node", func() error {
		if left := ways(server); !slices.Equal(left, alone) {
			return fmt.Errorf("it has %q, but had %q before", left, alone)
		}
		return nil
	})

	// Without a server, the node stays, and its name is taken.
	two.StartAgent(server)
	server.Stop()
	if out := two.Skiff("uninstall", "--yes"); !strings.Contains(out, "the cluster may still have the node (no server is responding: ") || !strings.Contains(out, "skiff kubectl delete node two") {
		t.Errorf("output of uninstall without a server: %q", out)
	}
	if err := two.Wait(); err != nil {
		t.Errorf("the stopped agent: %v", err)
	}
	server.Start()
	refused(t, two.Run("skiff", append([]string{"agent"}, join...)...), 1, `^skiff: .*two.*kubectl delete node two`)
	server.Kubectl("delete", "node", "two")
	two.StartAgent(server)
}

// ways returns a host's links, neighbours and routes.
func ways(h *host.Host) []string {
	return slices.DeleteFunc(h.State(), func(line string) bool {
		kind, _, _ := strings.Cut(line, " ")
		return kind != "link" && kind != "neighbour" && kind != "route"
	})
}

const foreign = "foreign"

// makeForeign creates what another program may have created in the namespace: a bridge with an
// address, a route, a routing rule, and tables with rules and names like skiff's.
func makeForeign() error {
	bridge := &netlink.Bridge{Name: foreign}
	if err := netlink.LinkAdd(bridge); err != nil {
		return err
	}
	address, err := netlink.ParseAddr("198.51.100.1/24")
	if err != nil {
		return err
	}
	if err := netlink.AddrAdd(bridge, address); err != nil {
		return err
	}
	if err := netlink.LinkSetUp(bridge); err != nil {
		return err
	}
	_, network, err := net.ParseCIDR("198.18.0.0/15")
	if err != nil {
		return err
	}
	if err := netlink.RouteAdd(&netlink.Route{Dst: network, Gw: net.IPv4(198, 51, 100, 2)}); err != nil {
		return err
	}
	if err := netlink.RuleAdd(foreignRule()); err != nil {
		return err
	}
	return changeForeignTables(addForeignTable)
}

func addForeignTable(nft *nftables.Conn, t *nftables.Table) {
	chain := nft.AddChain(&nftables.Chain{
		Name: "forward", Table: nft.AddTable(t), Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter,
	})
	nft.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: []expr.Any{&expr.Counter{}}})
}

func foreignRule() *netlink.Rule {
	rule := netlink.NewRule()
	rule.Priority, rule.Table, rule.Family = 77, 77, netlink.FAMILY_V4
	return rule
}

func changeForeignTables(change func(*nftables.Conn, *nftables.Table)) error {
	nft, err := nftables.New()
	if err != nil {
		return err
	}
	for _, name := range []string{foreign, "skiff-of-somebody-else"} {
		change(nft, &nftables.Table{Family: nftables.TableFamilyIPv4, Name: name})
	}
	return nft.Flush()
}

func removeForeign() error {
	if err := netlink.LinkDel(&netlink.Bridge{Name: foreign}); err != nil {
		return err
	}
	if err := netlink.RuleDel(foreignRule()); err != nil {
		return err
	}
	return changeForeignTables((*nftables.Conn).DelTable)
}
