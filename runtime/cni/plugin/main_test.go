package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	current "github.com/containernetworking/cni/pkg/types/100"
	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"

	"skiff/internal/host/hostnet"
	"skiff/internal/host/netnstest"
)

// The test binary also serves as the plugin, if it is run with CNI's environment variables.
func TestMain(m *testing.M) {
	if os.Getenv("CNI_COMMAND") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// host is a network namespace that represents a node.
type host struct {
	t        testing.TB
	ns       ns.NetNS
	stateDir string
}

func newHost(t testing.TB) *host {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root to make network namespaces")
	}
	return &host{t, netnstest.New(t), filepath.Join(t.TempDir(), "state")}
}

func (h *host) conf(change func(map[string]any)) []byte {
	h.t.Helper()
	c := map[string]any{
		"cniVersion": "1.1.0", "name": "testnet", "type": "skiff-cni",
		"bridge": "skt0", "mtu": 1400, "stateDir": h.stateDir, "table": "skt-hostports",
		"ranges": []any{map[string]any{"subnet": "10.77.0.0/24"}},
	}
	if change != nil {
		change(c)
	}
	data, err := json.Marshal(c)
	if err != nil {
		h.t.Fatal(err)
	}
	return data
}

// command returns a command that runs the plugin.
func (h *host) command(op, id, netns string, conf []byte) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), "CNI_COMMAND="+op, "CNI_CONTAINERID="+id, "CNI_NETNS="+netns, "CNI_IFNAME=eth0", "CNI_PATH=/")
	cmd.Stdin = bytes.NewReader(conf)
	return cmd
}

// run runs the plugin and returns its output.
func (h *host) run(op, id, netns string, conf []byte) (string, error) {
	cmd := h.command(op, id, netns, conf)
	var out, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := h.ns.Do(func(ns.NetNS) error { return cmd.Start() }); err != nil {
		return "", err
	}
	if err := cmd.Wait(); err != nil {
		return out.String(), fmt.Errorf("%s: %w: %s%s", op, err, out.String(), stderr.String())
	}
	return out.String(), nil
}

func (h *host) must(op, id, netns string, conf []byte) string {
	h.t.Helper()
	out, err := h.run(op, id, netns, conf)
	if err != nil {
		h.t.Fatal(err)
	}
	return out
}

// pod is a network namespace attached by the plugin.
type pod struct {
	id string
	ns ns.NetNS
	ip string
}

func (h *host) add(id string, conf []byte) pod {
	h.t.Helper()
	p := pod{id: id, ns: netnstest.New(h.t)}
	var r current.Result
	if err := json.Unmarshal([]byte(h.must("ADD", id, p.ns.Path(), conf)), &r); err != nil {
		h.t.Fatal(err)
	}
	p.ip = r.IPs[0].Address.IP.String()
	return p
}

// links returns the names of the host ends of pods' links.
func (h *host) links() []string {
	h.t.Helper()
	var names []string
	err := h.ns.Do(func(ns.NetNS) error {
		all, err := hostnet.Dump(netlink.LinkList)
		for _, l := range all {
			if l.Type() == "veth" {
				names = append(names, l.Attrs().Name)
			}
		}
		return err
	})
	if err != nil {
		h.t.Fatal(err)
	}
	return names
}

// addresses returns the files of the allocated addresses.
func (h *host) addresses() []string {
	files, _ := filepath.Glob(filepath.Join(h.stateDir, "[0-9f]*"))
	return files
}

// serve serves TCP and UDP on a port in a namespace. The response is name.
func serve(t *testing.T, in ns.NetNS, port int, name string) {
	t.Helper()
	err := in.Do(func(ns.NetNS) error {
		l, err := net.Listen("tcp", fmt.Sprintf(":%d", port))
		if err != nil {
			return err
		}
		u, err := net.ListenPacket("udp", fmt.Sprintf(":%d", port))
		if err != nil {
			return err
		}
		t.Cleanup(func() { l.Close(); u.Close() })
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				fmt.Fprintf(c, "%s", name)
				c.Close()
			}
		}()
		go func() {
			buf := make([]byte, 64)
			for {
				_, from, err := u.ReadFrom(buf)
				if err != nil {
					return
				}
				u.WriteTo([]byte(name), from)
			}
		}()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// ask connects from a namespace and returns the response, or the error as text.
func ask(from ns.NetNS, network, addr string) string {
	answer := ""
	err := from.Do(func(ns.NetNS) error {
		c, err := net.DialTimeout(network, addr, 10*time.Second)
		if err != nil {
			return err
		}
		defer c.Close()
		if network == "udp" {
			if _, err := c.Write([]byte("?")); err != nil {
				return err
			}
		}
		c.SetReadDeadline(time.Now().Add(10 * time.Second))
		buf := make([]byte, 64)
		n, err := c.Read(buf)
		answer = string(buf[:n])
		return err
	})
	if err != nil {
		return "error: " + err.Error()
	}
	return answer
}
