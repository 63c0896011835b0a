package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"skiff/test/e2e/host"
)

// TestOtherRuntime runs an agent on Debian's containerd 1.6, which has no events, beside a server with the embedded one.
func TestOtherRuntime(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	server := host.New(t, host.Config{Network: lan, NodeName: "server"})
	agent := host.New(t, host.Config{Network: lan, NodeName: "other", ResolvConf: "nameserver 192.0.2.250\n"})
	server.Start()
	archive := host.WriteArchive(t, server.Dir, host.BoxImage)
	server.Import(archive)
	rt := agent.StartContainerd("bookworm")
	rt.Import(archive)
	shows := func(want string, args ...string) {
		t.Helper()
		eventually(t, want, func() error {
			if r := server.Run("skiff", args...); !strings.Contains(r.Stdout, want) {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
	}

	t.Log("the node starts before its runtime")
	rt.Kill()
	agent.LaunchAgent(server, rt.Flags()...)
	eventually(t, "the node's own status", func() error {
		if r := agent.Run("skiff", "status", "--all"); !strings.Contains(r.Stdout, "waiting for its container runtime at unix://"+rt.Socket) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	awaitMatch(t, agent, "container runtime +warn", "skiff", append([]string{"check"}, rt.Flags()...)...)
	rt.Start()
	agent.AwaitReady()
	if r := agent.Run("skiff", "images", "list"); r.Code == 0 || !strings.Contains(r.Stderr, "in another container runtime") {
		t.Errorf("images list: %+v", r)
	}

	t.Log("its pods are in the cluster's network")
	applyFile(t, server, "testdata/runtimes/pods.yaml")
	server.Kubectl("wait", "--for=condition=Ready", "pod/web", "pod/client", "pod/job", "pod/crashing", "pod/idle", "--timeout=90s")
	reach := func(from, address string) {
		t.Helper()
		shows("served", "kubectl", "exec", from, "--", "sh", "-c", `printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 2 `+address)
	}
	web := server.Kubectl("get", "pod", "web", "-o", "jsonpath={.status.podIP}")
	reach("client", web+" 80")
	reach("client", agent.Addr.String()+" 8080")
	reach("job", server.Kubectl("get", "service", "web", "-o", "jsonpath={.spec.clusterIP}")+" 80")

	t.Log("what the runtime would ignore is refused")
	shows("does not support supplementalGroupsPolicy", "kubectl", "events", "--for", "pod/strict")

	t.Log("a request to reload the embedded containerd does not end its process")
	if err := syscall.Kill(server.PID(), syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}

	t.Log("an exit is noticed")
	server.Kubectl("exec", "job", "--", "touch", "/tmp/end")
	shows("Failed 3", "kubectl", "get", "pod", "job", "-o", "jsonpath={.status.phase} {..terminated.exitCode}")

	t.Log("the socket goes away and returns")
	state := func() string {
		return server.Kubectl("get", "pod", "web", "-o", "jsonpath={.status.podIP} {..containerID} {..restartCount} {.metadata.deletionTimestamp} {.status.conditions}")
	}
	before := state()
	rt.Kill()
	shows("because its container runtime does not work", "status", "--all")
	server.Kubectl("exec", "client", "--", "sh", "-c", "echo | nc -w 1 "+server.Kubectl("get", "pod", "crashing", "-o", "jsonpath={.status.podIP}")+" 80")
	shows("DeletionByTaintManager", "kubectl", "get", "pod", "crashing", "-o", "jsonpath={.status.conditions[*].reason}")
	reach("client", server.Kubectl("get", "service", "web", "-o", "jsonpath={.spec.clusterIP}")+" 80")
	if err := os.Remove(filepath.Join(rt.BinDir, "skiff-cni")); err != nil {
		t.Fatal(err)
	}
	rt.Start()
	server.Kubectl("wait", "--for=condition=Ready", "node/other", "pod/web", "--timeout=60s")
	if after := state(); after != before {
		t.Errorf("the pod was %s, and is %s", before, after)
	}
	server.Kubectl("wait", "--for=delete", "pod/crashing", "--timeout=60s") // needs the plugin
	if strings.Contains(agent.Log(), "anti-spoofing") {
		t.Error("the node has run without some of its rules against spoofing")
	}

	t.Log("a node does not change its runtime while containers run")
	server.Stop()
	refused(t, server.Run("skiff", append([]string{"server"}, rt.Flags()...)...), 1, "containers of the previous runtime still run")

	t.Log("the cluster switches to another pod network")
	server.Start("--disable", "pod-network", "--cni-conf-dir", t.TempDir())
	awaitMatch(t, agent, "!skiff|skv", "ip", "link")
	awaitMatch(t, agent, "!conflist", "ls", rt.ConfDir)
	for _, plugin := range []string{"ptp", "host-local"} {
		if err := os.Symlink(filepath.Join(cniPlugins, plugin), filepath.Join(rt.BinDir, plugin)); err != nil {
			t.Fatal(err)
		}
	}
	write(t, filepath.Join(rt.ConfDir, "10-other.conflist"), (&switching{dir: t.TempDir()}).otherList("box"))
	shows("True 10.42.200.", "kubectl", "get", "pod", "idle", "-o", `jsonpath={.status.conditions[?(@.type=="Ready")].status} {.status.podIP}`)
}

// TestUserNamespace runs a pod whose root is not the node's.
func TestUserNamespace(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	h.ImportBox()
	h.Kubectl("run", "mapped", "--image", host.BoxImage, "--restart=Never", `--overrides={"spec":{"hostUsers":false}}`, "--", "cat", "/proc/self/uid_map")
	h.Kubectl("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/mapped", "--timeout=60s")
	if ids := strings.Fields(h.Kubectl("logs", "mapped")); len(ids) != 3 || ids[0] != "0" || ids[1] == "0" {
		t.Errorf("the pod's IDs are mapped as %v", ids)
	}
}
