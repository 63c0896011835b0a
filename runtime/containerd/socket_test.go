package containerd_test

import (
	"bytes"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/client"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/containerd"
	"skiff/runtime/cri/remote"
)

func init() { steps["socket"] = stepSocket }

// TestSocket uses the daemon through its socket, as nerdctl and crictl do.
func TestSocket(t *testing.T) { newBox(t).step(t, "socket") }

func stepSocket(t *testing.T, b *box) {
	ctx := testContext(t)
	path := filepath.Join(b.dataDir, "run", "containerd.sock")
	conf := b.config(t)
	conf.Socket = path
	d, err := containerd.New(conf)
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != fs.ModeSocket|0o600 {
		t.Errorf("socket: %v, %v", info.Mode(), err)
	}
	if _, err := d.ImportImages(ctx, bytes.NewReader(dockerArchive(t, "busybox:test")), nil); err != nil {
		t.Fatal(err)
	}
	p := b.runPod(t, d, b.podConfig("a"))
	id := p.start(t, d, "main", nil, "sleep", "1000")

	c, err := client.New(path, client.WithDefaultNamespace("k8s.io"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if v, err := c.Version(ctx); err != nil || v.Version == "" {
		t.Errorf("version %q, %v", v.Version, err)
	}
	found, err := c.LoadContainer(ctx, id)
	if err != nil {
		t.Fatal(err)
	}
	task, err := found.Task(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	if pids, err := task.Pids(ctx); err != nil || len(pids) != 1 {
		t.Errorf("processes: %v, %v", pids, err)
	}
	conn, err := remote.Dial("unix://" + path)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if list, err := conn.ListContainers(ctx, &runtimeapi.ListContainersRequest{}); err != nil || len(list.Containers) != 1 {
		t.Errorf("containers: %v, %v", list, err)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("the socket remains: %v", err)
	}
}

// TestSocketInUse starts a daemon with the socket of another program, which must keep it.
func TestSocketInUse(t *testing.T) { newBox(t).step(t, "socketinuse") }

func init() { steps["socketinuse"] = stepSocketInUse }

func stepSocketInUse(t *testing.T, b *box) {
	conf := b.config(t)
	conf.Socket = filepath.Join(b.dataDir, "other.sock")
	l, err := net.Listen("unix", conf.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, err := containerd.New(conf); err == nil || !strings.Contains(err.Error(), "another program is listening on") {
		t.Errorf("error %v", err)
	}
	if _, err := os.Stat(conf.Socket); err != nil {
		t.Errorf("the other program's socket: %v", err)
	}
}
