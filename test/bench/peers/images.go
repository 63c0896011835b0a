package peers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/test/image"
)

// Import imports an image archive for pods, in the format of `docker save` or package image.
func (c *Cluster) Import(archive string) {
	c.t.Helper()
	c.ctr("images", "import", archive)
	// containerd's CRI learns about images from events, with a delay.
	for name := range strings.FieldsSeq(c.ctr("images", "list", "--quiet")) {
		c.await("image "+name, func(ctx context.Context) error { return c.havePodImage(ctx, name) })
	}
}

// ctr runs containerd's client, which must succeed, and returns its output.
func (c *Cluster) ctr(args ...string) string {
	c.t.Helper()
	r := c.host.Run("nsenter", append([]string{"--mount=" + c.mounts, "--", c.program("ctr"), "--namespace", "k8s.io"}, args...)...)
	if r.Code != 0 {
		c.t.Fatalf("ctr %s: exit code %d\n%s%s", strings.Join(args, " "), r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

func (c *Cluster) havePodImage(ctx context.Context, name string) error {
	r, err := c.runtime.ImageStatus(ctx, &runtimeapi.ImageStatusRequest{Image: &runtimeapi.ImageSpec{Image: name}})
	if err == nil && r.Image == nil {
		return fmt.Errorf("image %s is not available to pods yet", name)
	}
	return err
}

// sandbox is the image that containerd v2.4 uses for the sandboxes of pods.
const sandbox = "registry.k8s.io/pause:3.10.2"

// importPause creates and imports the sandbox image, with the pause program that is embedded in
// skiff.
func (c *Cluster) importPause() {
	c.t.Helper()
	program, err := os.ReadFile(c.program("pause"))
	if err != nil {
		c.t.Fatal(err)
	}
	archive, err := image.Image{
		Name: sandbox, Arch: runtime.GOARCH, Entrypoint: []string{"/pause"},
		Files: []image.File{{Name: "pause", Mode: 0o755, Data: program}},
	}.Archive()
	if err != nil {
		c.t.Fatal(err)
	}
	path := filepath.Join(c.host.Dir, "pause.tar")
	if err := os.WriteFile(path, archive, 0o600); err != nil {
		c.t.Fatal(err)
	}
	c.Import(path)
}
