package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// TestFullDisk fills the disk of a running server, and of one that is about to start. Pods can be deleted all the same.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{DiskSize: 400 << 20})
	h.Start()
	h.ImportBox()
	h.Kubectl("run", "web-0", "--image="+host.BoxImage, "--", "probe", "serve")
	h.Kubectl("run", "unwanted", "--image="+host.BoxImage, "--", "probe", "serve")
	h.Kubectl("wait", "--for=condition=Ready", "pod/web-0", "pod/unwanted", "--timeout=60s")
	h.Kubectl("create", "configmap", "early")
	before := containers(h, "run=web-0")

	free := fill(t, filepath.Join(h.DataDir, "ballast"))
	// The space that is reserved for the log is sufficient for some writes, but not for many.
	big := "--from-literal=value=" + strings.Repeat("x", 100<<10)
	var r host.Result
	for n := range 200 {
		if r = h.Run("kubectl", "create", "configmap", "late-"+string(rune('a'+n%26))+string(rune('a'+n/26)), big); r.Code != 0 {
			break
		}
	}
	if r.Code != 1 || !strings.Contains(r.Stderr, "no space left") && !strings.Contains(r.Stderr, "disk is full") {
		t.Errorf("a write on a full disk: code %d, %s", r.Code, r.Stderr)
	}
	h.Kubectl("get", "configmap", "early")
	h.Kubectl("delete", "pod", "unwanted", "--timeout=60s")
	h.Kubectl("wait", "--for=condition=DiskPressure", "node/box", "--timeout=30s")
	archive := host.WriteArchive(t, h.Dir, "skiff.test/large:v1")
	refused(t, h.Run("skiff", "images", "import", archive), 1, `^skiff: images import: `+archive+`: .*no space left on device`)
	free()
	h.Kubectl("create", "configmap", "later")
	h.Import(archive)
	h.Stop()

	extracted, err := filepath.Glob(filepath.Join(h.DataDir, "bin/*/kubectl"))
	if err != nil || len(extracted) != 1 || os.Remove(extracted[0]) != nil {
		t.Errorf("the built-in kubectl is in %q, %v", extracted, err)
	}
	free = fill(t, filepath.Join(h.DataDir, "ballast"))
	if r := h.Run("skiff", "server", "--data-dir", filepath.Join(h.DataDir, "new"), "--write-kubeconfig", ""); r.Code == 1 {
		refused(t, r, 1, `no space left on device: no data is lost, free disk space`)
	} else {
		t.Errorf("a new server on a full disk: exit code %d", r.Code)
	}
	h.Kubectl("version", "--client")
	free()
	h.Start()
	h.Kubectl("get", "configmap", "early", "later")
	if after := containers(h, "run=web-0"); after != before {
		t.Errorf("containers before:\n%safter:\n%s", before, after)
	}
}

// TestFullLeader fills the disk of the leader: another server takes over. When there is space
// again, the first one catches up.
func TestFullLeader(t *testing.T) {
	t.Parallel()
	c := newBoxes(t, host.Config{DiskSize: 400 << 20})
	c.start(t, "--disable-agent")
	leader, others := c.leader(t, c.servers[0])
	free := fill(t, filepath.Join(leader.DataDir, "ballast"))
	big := "--from-literal=value=" + strings.Repeat("x", 100<<10)
	for i := range 60 {
		name := fmt.Sprint("late-", i)
		eventually(t, "the cluster accepts writes", createsConfigMap(others[0], name, big))
	}
	if err := logged(leader, "transferring leadership to another server, because this server's disk is full"); err != nil {
		t.Error(err)
	}
	if now, _ := c.leader(t, others[0]); now == leader {
		t.Error("the server with the full disk is still the leader")
	}
	free()
	leader.Kubectl("get", "configmap", "late-0", "late-59")
	c.awaitServers(t, leader, allVote)
}

// TestRestartOnFullDisk restarts an agent while its disk is full: it recognizes its containers, and
// does not create duplicates.
func TestRestartOnFullDisk(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	server := host.New(t, host.Config{Network: lan, NodeName: "box"})
	server.Start()
	two := host.New(t, host.Config{Network: lan, NodeName: "two", DiskSize: 400 << 20})
	two.StartAgent(server)
	two.ImportBox()
	server.Kubectl("run", "web-0", "--image="+host.BoxImage, `--overrides={"spec":{"nodeName":"two"}}`, "--", "probe", "serve")
	server.Kubectl("wait", "--for=condition=Ready", "pod/web-0", "--timeout=60s")
	before := containers(server, "run=web-0")

	free := fill(t, filepath.Join(two.DataDir, "ballast"))
	defer free()
	for range 2 { // the second start cannot use space that the first one has freed
		two.Kill()
		two.StartAgent(server)
		server.Kubectl("exec", "web-0", "--", "true")
	}
	if after := containers(server, "run=web-0"); after != before {
		t.Errorf("containers before:\n%safter:\n%s", before, after)
	}
}

// fill writes a file until the disk is full.
func fill(t *testing.T, path string) (free func()) {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 1<<20); len(block) > 0; {
		if _, err := f.Write(block); err != nil {
			block = block[:len(block)/2]
		}
	}
	return func() {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}
