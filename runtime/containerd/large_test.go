package containerd_test

import (
	"bytes"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/remotecommand"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/containerd"
)

func init() { steps["large records"], steps["long errors"] = stepLargeRecords, stepLongErrors }

// TestLargeRecords checks that a namespace with huge variables leaves room in a /run of 100 MiB.
func TestLargeRecords(t *testing.T) { newBox(t).step(t, "large records") }

func stepLargeRecords(t *testing.T, b *box) {
	run := containerd.LayoutFor(b.dataDir).State
	if err := os.MkdirAll(run, 0o711); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", run, "tmpfs", 0, "size=100m,mode=711"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(run, unix.MNT_DETACH) })
	d := b.daemon(t)
	if _, err := d.ImportImages(testContext(t), bytes.NewReader(dockerArchive(t, "busybox:test")), nil); err != nil {
		t.Fatal(err)
	}
	image := busyboxImage
	start := func(p pod, name string, variables int) error {
		config := p.containerConfig(name, "sleep", "3600")
		config.Image.Image = image
		config.Labels = map[string]string{"io.kubernetes.pod.namespace": p.Config.Hostname, "io.kubernetes.pod.uid": p.ID, "io.kubernetes.container.name": name}
		for i := range variables {
			config.Envs = append(config.Envs, &runtimeapi.KeyValue{Key: fmt.Sprint("E", i), Value: bytes.Repeat([]byte("x"), 100_000)})
		}
		_, err := p.run(t, d, config)
		return err
	}
	greedy, modest := b.runPod(t, d, b.podConfig("greedy")), b.runPod(t, d, b.podConfig("modest"))
	var refusal error
	for i := range 24 {
		refusal = start(greedy, fmt.Sprint("c", i), 18)
	}
	if !strings.Contains(fmt.Sprint(refusal), "the large containers of namespace greedy") {
		t.Errorf("the last container: %v", refusal)
	}
	var fs unix.Statfs_t
	err := unix.Statfs(run, &fs)
	used := (fs.Blocks - fs.Bfree) * uint64(fs.Bsize)
	if err != nil || used > 16<<20 {
		t.Errorf("%d KiB are used (%v)", used>>10, err)
	}
	for name, err := range map[string]error{
		"an ordinary container":       start(greedy, "ordinary", 0),
		"500 KB in another namespace": start(modest, "large", 5),
	} {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	sandbox := b.podConfig("annotated")
	sandbox.Labels["io.kubernetes.pod.namespace"], sandbox.Annotations = "greedy", map[string]string{"a": strings.Repeat("x", 2<<20)}
	_, err = d.Runtime().RunPodSandbox(testContext(t), &runtimeapi.RunPodSandboxRequest{Config: sandbox})
	left, _ := d.Runtime().ListPodSandbox(testContext(t), &runtimeapi.ListPodSandboxRequest{})
	if !strings.Contains(fmt.Sprint(err), "no room") || len(left.GetItems()) != 2 {
		t.Errorf("a large sandbox: %v, and there are %d", err, len(left.GetItems()))
	}

	layer, config := busyboxLayer(t)
	config = bytes.Replace(config, []byte(`"Env":[`), []byte(`"Env":["A=`+strings.Repeat("x", 3<<20)+`",`), 1)
	manifest := mustJSON(t, []map[string]any{{"Config": "config", "RepoTags": []string{"large:test"}, "Layers": []string{"layer.tar"}}})
	archive := tarOf(t, file{"config", 0o644, config}, file{"layer.tar", 0o644, layer}, file{"manifest.json", 0o644, manifest})
	if _, err := d.ImportImages(testContext(t), bytes.NewReader(archive), nil); err != nil {
		t.Fatal(err)
	}
	image = "large:test"
	if err := start(greedy, "image", 0); !strings.Contains(fmt.Sprint(err), "no room") {
		t.Errorf("an image with large variables: %v", err)
	}
	image = busyboxImage

	removePod(t, d, greedy.ID)
	greedy = b.runPod(t, d, b.podConfig("greedy"))
	if err := start(greedy, "again", 10); err != nil {
		t.Errorf("after the pod was removed: %v", err)
	}
	removePod(t, d, greedy.ID)
	removePod(t, d, modest.ID)
}

// TestLongErrors checks that an error that no pipe can hold ends a start, and is shortened.
func TestLongErrors(t *testing.T) { newBox(t).step(t, "long errors") }

func stepLongErrors(t *testing.T, b *box) {
	d := b.daemon(t)
	if _, err := d.ImportImages(testContext(t), bytes.NewReader(dockerArchive(t, "busybox:test")), nil); err != nil {
		t.Fatal(err)
	}
	check := func(what, message string) {
		if len(message) > 4<<10 || !strings.Contains(message, "file name too long") {
			t.Errorf("%s: %d bytes: %.300s", what, len(message), message)
		}
	}
	p, command := b.runPod(t, d, b.podConfig("one")), "/"+strings.Repeat("a", 100_000)
	running := p.start(t, d, "main", nil, "sleep", "3600")
	for _, tty := range []bool{false, true} {
		config := p.containerConfig(fmt.Sprint("tty-", tty), command)
		config.Tty = tty
		id, _ := p.run(t, d, config)
		check(fmt.Sprint("a container, tty ", tty), status(t, d, id).Message)

		resp, err := d.Runtime().Exec(testContext(t), &runtimeapi.ExecRequest{ContainerId: running, Cmd: []string{command}, Tty: tty, Stdout: true, Stderr: !tty})
		if err != nil {
			t.Fatal(err)
		}
		address, _ := url.Parse(resp.Url) // containerd has made it
		stream, err := remotecommand.NewSPDYExecutor(&rest.Config{}, "POST", address)
		if err != nil {
			t.Fatal(err)
		}
		streams := remotecommand.StreamOptions{Stdout: io.Discard, Stderr: io.Discard, Tty: tty}
		check(fmt.Sprint("an exec, tty ", tty), fmt.Sprint(stream.StreamWithContext(testContext(t), streams)))
	}
	removePod(t, d, p.ID)
}
