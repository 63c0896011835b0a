package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

// trio is a cluster of three servers.
type trio struct {
	lan     *host.Network
	servers []*host.Host
}

// newTrio starts three servers with additional flags.
func newTrio(t *testing.T, flags ...string) *trio {
	t.Helper()
	c := newBoxes(t, host.Config{})
	c.start(t, flags...)
	return c
}

// newBoxes creates three boxes with the same configuration, on which a trio can be started.
func newBoxes(t *testing.T, like host.Config) *trio {
	t.Helper()
	c := &trio{lan: host.NewNetwork(t)}
	like.Network = c.lan
	for _, like.NodeName = range []string{"one", "two", "three"} {
		c.servers = append(c.servers, host.New(t, like))
	}
	return c
}

// start creates a cluster on the first box, and joins the others to it.
func (c *trio) start(t *testing.T, flags ...string) {
	t.Helper()
	first := c.servers[0]
	first.Start(flags...)
	for _, h := range c.servers[1:] {
		token, _ := createToken(first, "--role", "server")
		h.Launch(append([]string{"--server", first.URL(), "--token", token}, flags...)...)
	}
	for _, h := range c.servers[1:] {
		h.AwaitReady()
	}
	c.awaitServers(t, first, allVote)
}

// allVote reports whether all three servers vote, and one of them is the leader.
func allVote(list string) bool {
	return strings.Count(list, "voter") == 2 && strings.Count(list, "leader") == 1 && strings.Count(list, " now ") == 3
}

// list returns the output of `skiff node list` on a server.
func list(h *host.Host) string { return h.Skiff("node", "list") }

func (c *trio) awaitServers(t *testing.T, on *host.Host, so func(list string) bool) {
	t.Helper()
	eventually(t, "the servers have the expected roles", func() error {
		if now := list(on); !so(now) {
			return errors.New(now)
		}
		return nil
	})
}

// leader returns the leader and the other servers.
func (c *trio) leader(t *testing.T, on *host.Host) (leader *host.Host, others []*host.Host) {
	t.Helper()
	eventually(t, "one server is the leader", func() error {
		leader, others = nil, nil
		all := list(on)
		for _, h := range c.servers {
			for line := range strings.Lines(all) {
				if strings.HasPrefix(line, h.NodeName+" ") && strings.Contains(line, "leader") {
					leader = h
				}
			}
			if leader != h {
				others = append(others, h)
			}
		}
		if leader == nil {
			return errors.New(all)
		}
		return nil
	})
	return leader, others
}

// TestServers checks that all three servers handle every kind of request, and that the cluster
// survives a planned stop and a crash of the leader.
func TestServers(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	one, two, three := c.servers[0], c.servers[1], c.servers[2]
	one.Kubectl("wait", "--for=condition=Ready", "node/one", "node/two", "node/three", "--timeout=60s")
	two.Kubectl("create", "configmap", "x", "--from-literal=at=two")
	if got := three.Kubectl("get", "configmap", "x", "-o", "jsonpath={.data.at}"); got != "two" {
		t.Errorf("written through server two, read through server three: %q", got)
	}
	for i, take := range []struct {
		name string
		away func(*host.Host)
	}{
		{"stopped", (*host.Host).Stop},
		{"killed", (*host.Host).Kill},
	} {
		leader, others := c.leader(t, one)
		take.away(leader)
		begin := time.Now()
		name := fmt.Sprint("without-", i)
		eventually(t, "the others accept writes", createsConfigMap(others[0], name))
		t.Logf("leader %s: a write after %s", take.name, time.Since(begin).Round(time.Millisecond))
		// Controllers continue as well.
		others[1].Kubectl("create", "namespace", name)
		eventually(t, "a new leader's controllers work", func() error {
			if r := others[1].Run("kubectl", "get", "serviceaccount", "default", "-n", name); r.Code != 0 {
				return errors.New(r.Stderr)
			}
			return nil
		})
		leader.Start()
		if got := leader.Kubectl("get", "configmap", name, "-o", "name"); strings.TrimSpace(got) != "configmap/"+name {
			t.Errorf("the server that was down has %q", got)
		}
	}
}

// TestPlannedStop stops the leader while clients use the other two servers. All of their requests
// succeed.
func TestPlannedStop(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "--disable-agent")
	for range 3 {
		leader, others := c.leader(t, c.servers[0])
		all := record(t, others...)
		before := all.acknowledged()
		leader.Stop()
		eventually(t, "writes continue", func() error {
			if all.acknowledged() < before+10*recordingClients {
				return errors.New("too few writes were acknowledged")
			}
			return nil
		})
		leader.Start("--disable-agent")
		c.awaitServers(t, leader, allVote)
		all.check(t)
		all.allAnswered(t)
		for _, err := range all.failed {
			t.Errorf("a request failed: %v", err)
		}
	}
}

// TestAgentOfServers checks that all three servers can reach the pods of a node that they cannot
// connect to directly, even when the server that the node has joined is gone.
func TestAgentOfServers(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "--disable-agent")
	one, two, three := c.servers[0], c.servers[1], c.servers[2]
	node := host.New(t, host.Config{Network: host.NewNetworkBehind(t, c.lan), NodeName: "node"})
	node.StartAgent(one)
	node.ImportBox()
	one.Kubectl("run", "web", "--image="+host.BoxImage, "--", "probe", "serve")
	one.Kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=60s")
	reach := func(servers ...*host.Host) {
		t.Helper()
		for _, h := range servers {
			eventually(t, h.NodeName+" reaches the pod", func() error {
				if r := h.Run("kubectl", "exec", "web", "--", "echo", "here"); r.Stdout != "here\n" {
					return errors.New(r.Stderr)
				}
				return nil
			})
		}
	}
	reach(one, two, three)
	one.Kill()
	begin := time.Now()
	eventually(t, "the node continues with another server", func() error {
		if r := two.Run("kubectl", "annotate", "pod", "web", "at="+time.Now().Format("150405.000"), "--overwrite"); r.Code != 0 {
			return errors.New(r.Stderr)
		}
		return nil
	})
	two.Kubectl("run", "late", "--image="+host.BoxImage, "--", "probe", "serve")
	two.Kubectl("wait", "--for=condition=Ready", "pod/late", "--timeout=60s")
	t.Logf("a pod was Ready on the node %s after its server was killed", time.Since(begin).Round(10*time.Millisecond))
	reach(two, three)
	one.Start("--disable-agent")
	reach(one)
}

// badServerToken matches the message for a box that tries to become a server with an invalid token.
const badServerToken = `^skiff: join: the server rejects the token with the ID \S+: it is wrong, has expired, was used or was deleted; create a new one with .skiff token create --role server. on a server$`

// TestServerRefused tries to join the servers with invalid settings. Each is reported in one line,
// and does not change the cluster.
func TestServerRefused(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	first := host.New(t, host.Config{Network: lan, NodeName: "one"})
	first.Start()
	two := host.New(t, host.Config{Network: lan, NodeName: "two"})
	token, _ := createToken(first, "--role", "server")
	wrong := token[:strings.LastIndex(token, ".")+1] + "0123456789abcdef"
	for name, tc := range map[string]struct {
		flags   []string
		code    int
		message string
	}{
		"token for agents": {[]string{"--token", first.Token()}, 1, `^skiff: join: the token is for agents, not servers; run .skiff token create --role server. on a server to create one$`},
		"wrong secret":     {[]string{"--token", wrong}, 1, badServerToken},
		"expired token":    {[]string{"--token", expiredToken(t, first, "--role", "server")}, 1, badServerToken},
		"another cluster":  {[]string{"--token", strings.Replace(token, strings.Split(token, ".")[1], strings.Repeat("0", 64), 1)}, 1, `^skiff: join: https://.*: the server's CA has the hash .*; check --server, or create a new token on that server with .skiff token create.$`},
		"no token":         {nil, 1, `^skiff: token: joining as a server needs a full token, run .skiff token create --role server. on another server$`},
		"other networks":   {[]string{"--token", token, "--cluster-cidr", "10.50.0.0/16"}, 1, `^skiff: cluster-cidr: the cluster uses \[10.42.0.0/16\], remove your setting$`},
	} {
		t.Run(name, func(t *testing.T) {
			refused(t, two.Run("skiff", append([]string{"server", "--server", first.URL()}, tc.flags...)...), tc.code, tc.message)
		})
	}
	if all := list(first); strings.Count(all, "\n") != 2 {
		t.Errorf("the servers: %s", all)
	}
	same := host.New(t, host.Config{Network: lan, NodeName: "one"})
	refused(t, same.Run("skiff", "server", "--server", first.URL(), "--token", token), 1, `^skiff: join: the name one is taken by the server at .*: choose another --node-name$`)
}

// TestServersChangeAddresses starts two servers at each other's addresses, as after a power cut that the router has had
// too. Then the leader gets another one while it runs.
func TestServersChangeAddresses(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	one, two := c.servers[0], c.servers[1]
	for _, h := range c.servers {
		h.Stop()
	}
	one.SwapAddresses(two)
	for _, h := range c.servers {
		h.Launch()
	}
	for _, h := range c.servers {
		h.AwaitReady()
		c.awaitServers(t, h, allVote)
		eventually(t, "the Service of the API has the server at its new address", func() error {
			all := h.Kubectl("get", "endpointslice", "kubernetes", "-o", `jsonpath={range .endpoints[*]}{.nodeName} {.addresses[0]};{end}`)
			if !strings.Contains(all, fmt.Sprintf("%s %s;", h.NodeName, h.Addr)) {
				return errors.New(all)
			}
			return nil
		})
		for _, node := range c.servers {
			eventually(t, h.NodeName+" reaches "+node.NodeName, func() error {
				if r := h.Run("kubectl", "get", "--raw", "/api/v1/nodes/"+node.NodeName+"/proxy/healthz"); r.Code != 0 {
					return errors.New(r.Stderr)
				}
				return nil
			})
		}
	}

	// Only the leader has connections to all others, which it cannot use any more.
	leader, others := c.leader(t, one)
	leader.Renumber()
	c.awaitServers(t, others[0], func(list string) bool { return allVote(list) && strings.Contains(list, leader.Addr.String()) })
	eventually(t, "the former leader accepts writes", createsConfigMap(leader, "renumbered"))
}

// TestServerLeaves changes the address of a server, removes the server, and lets it join again with
// the same name.
func TestServerLeaves(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "--disable-agent")
	one, two, three := c.servers[0], c.servers[1], c.servers[2]
	three.Renumber()
	c.awaitServers(t, one, func(list string) bool { return allVote(list) && strings.Contains(list, three.Addr.String()) })
	three.Kubectl("create", "configmap", "from-elsewhere")

	two.Kill()
	c.awaitServers(t, one, func(list string) bool { return strings.Count(list, " now ") == 2 })
	refused(t, one.Run("skiff", "node", "remove", "three"), 1, `^skiff: node remove: .*not a quorum`)
	two.Start("--disable-agent")
	c.awaitServers(t, one, allVote)

	one.Skiff("node", "remove", "three")
	eventually(t, "the removed server says what to do", func() error { return logged(three, "run `skiff rejoin server") })
	if all := list(one); strings.Contains(all, "three") {
		t.Errorf("the servers: %s", all)
	}
	if tokens := one.Skiff("token", "list"); strings.Contains(tokens, "server three") || !strings.Contains(tokens, "server two") {
		t.Errorf("the tokens without the server: %s", tokens)
	}
	three.Stop()
	three.Skiff("uninstall", "--yes")
	token, _ := createToken(one, "--role", "server")
	three.Start("--disable-agent", "--server", two.URL(), "--token", token)
	c.awaitServers(t, one, allVote)
	three.Kubectl("get", "configmap", "from-elsewhere")
}
