package containerd_test

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/containernetworking/plugins/pkg/ns"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/containerd"
	"skiff/test/image"
)

func init() {
	steps["files of a pod"], steps["before a reboot"], steps["after a reboot"] = stepPodFiles, stepBeforeReboot, stepAfterReboot
}

// TestPodFiles checks that what a container can write to is on disk, and how long it stays there.
func TestPodFiles(t *testing.T) { newBox(t).step(t, "files of a pod") }

func stepPodFiles(t *testing.T, b *box) {
	d, root := b.daemon(t), containerd.LayoutFor(b.dataDir).Root
	busybox, err := os.ReadFile(busyboxPath)
	if err != nil {
		t.Fatal(err)
	}
	archive, err := image.Image{Name: busyboxImage, Arch: runtime.GOARCH, Volumes: []string{"/data"}, Files: []image.File{
		{Name: "sh", Mode: 0o755, Data: busybox}, {Name: "data/"}, {Name: "data/of-image", Data: []byte("x")},
	}}.Archive()
	if err == nil {
		_, err = d.ImportImages(testContext(t), bytes.NewReader(archive), nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	p := b.runPod(t, d, b.podConfig("one"))
	id := p.start(t, d, "main", nil, "/sh", "-c", "echo >/data/written; echo >/written")
	eventually(t, "the exit", func() bool { return status(t, d, id).State == runtimeapi.ContainerState_CONTAINER_EXITED })
	const volumes, sandboxes, layers = "*.cri/containers/*/volumes/*/*", "*.cri/sandboxes/*/resolv.conf", "*.overlayfs/snapshots/*/fs/written"
	expect := func(pattern string, count int) {
		t.Helper()
		eventually(t, "the files "+pattern, func() bool { return len(glob(t, filepath.Join(root, pattern))) == count })
	}
	expect(volumes, 2)
	expect(sandboxes, 1)
	expect(layers, 1)
	expect("*.overlayfs/snapshots/*", 3) // two images and the container, but not the sandbox

	if _, err := d.Runtime().StopPodSandbox(testContext(t), &runtimeapi.StopPodSandboxRequest{PodSandboxId: p.ID}); err != nil {
		t.Fatal(err)
	}
	expect(layers, 0)
	expect(sandboxes, 0)
	expect(volumes, 2)
	removePod(t, d, p.ID)
	expect("*.cri/containers/*", 0)
}

// TestStatusesOutliveAReboot checks what CRI reports once /run is gone.
func TestStatusesOutliveAReboot(t *testing.T) {
	b := newBox(t)
	b.step(t, "before a reboot")
	c := containerd.PurgeFor(b.dataDir)
	c.Keep = []string{c.Root}
	if err := b.netns.Do(func(ns.NetNS) error { return containerd.Purge(t.Context(), c) }); err != nil {
		t.Fatal(err)
	}
	var ids map[string]string
	b.load(t, "ids", &ids)
	dir := filepath.Join(c.Root, "io.containerd.grpc.v1.cri/containers", ids["of an earlier version"])
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir+"/status", []byte(`{"Version":"v1","CreatedAt":1,"StartedAt":2,"FinishedAt":3,"ExitCode":7}`), 0o600); err != nil {
		t.Fatal(err)
	}
	b.step(t, "after a reboot")
}

func stepBeforeReboot(t *testing.T, b *box) {
	d := b.daemon(t)
	if _, err := d.ImportImages(testContext(t), bytes.NewReader(dockerArchive(t, "busybox:test")), nil); err != nil {
		t.Fatal(err)
	}
	p := b.runPod(t, d, b.podConfig("one"))
	ids := map[string]string{
		"exited":                p.start(t, d, "exited", nil, "sh", "-c", "exit 42"),
		"running":               p.start(t, d, "running", nil, "sh", "-c", "sleep 3600"),
		"of an earlier version": p.start(t, d, "earlier", nil, "sh", "-c", "sleep 3600"),
	}
	eventually(t, "the exit", func() bool { return status(t, d, ids["exited"]).State == runtimeapi.ContainerState_CONTAINER_EXITED })
	b.save(t, "ids", ids)
}

func stepAfterReboot(t *testing.T, b *box) {
	d := b.daemon(t)
	var ids map[string]string
	b.load(t, "ids", &ids)
	for name, code := range map[string]int32{"exited": 42, "running": 255, "of an earlier version": 7} {
		if s := status(t, d, ids[name]); s.State != runtimeapi.ContainerState_CONTAINER_EXITED || s.ExitCode != code || s.StartedAt == 0 {
			t.Errorf("%s: %v; want an exit with %d", name, s, code)
		}
	}
}
