package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// TestManifestsDir starts a box with an application whose image and manifest are in the data
// directory. An invalid file next to them is reported, and does not delay anything.
func TestManifestsDir(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	images, manifests := directory(t, h, "images"), directory(t, h, "manifests")
	host.WriteArchive(t, images, host.BoxImage)
	write(t, filepath.Join(manifests, "web.yaml"), fmt.Sprintf(webManifest, 1))
	broken := filepath.Join(manifests, "broken.yaml")
	write(t, broken, "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x\n")
	h.Start()
	h.Kubectl("wait", "--for=create", "namespace/shop", "deployment/web", "--namespace=shop", "--timeout=60s")
	h.Kubectl("rollout", "status", "deployment/web", "--namespace=shop", "--timeout=60s")
	if log := h.Log(); !strings.Contains(log, "broken.yaml") {
		t.Errorf("the log does not name %s:\n%s", broken, log)
	}

	write(t, filepath.Join(manifests, "web.yaml"), fmt.Sprintf(webManifest, 2))
	h.Kubectl("wait", "--for=jsonpath={.status.readyReplicas}=2", "deployment/web", "--namespace=shop", "--timeout=60s")

	// Changes while no server runs are applied at the next start.
	h.Stop()
	if err := os.Remove(filepath.Join(manifests, "web.yaml")); err != nil {
		t.Fatal(err)
	}
	write(t, broken, "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: mended, namespace: default}\n")
	h.Start()
	h.Kubectl("wait", "--for=create", "configmap/mended", "--timeout=60s")
	h.Kubectl("wait", "--for=delete", "deployment/web", "--namespace=shop", "--timeout=60s")
	awaitOutput(t, h, "Namespace shop", "manifest", "list")
}

const webManifest = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  replicas: %d
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
        - {name: box, image: "skiff.test/box:v1", command: [probe, serve]}
---
apiVersion: v1
kind: Namespace
metadata: {name: shop}
`

// TestTruncatedImage imports a truncated archive together with valid ones, from the images
// directory and on the command line.
func TestTruncatedImage(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	images := directory(t, h, "images")
	truncate := func(path string) string {
		t.Helper()
		info, err := os.Stat(path)
		if err == nil {
			err = os.Truncate(path, info.Size()/2)
		}
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
	broken := truncate(host.WriteArchive(t, images, "skiff.test/broken:v1"))
	host.WriteArchive(t, images, "skiff.test/good:v1")
	h.Start()
	h.Kubectl("run", "good", "--image=skiff.test/good:v1", "--image-pull-policy=Never", "--", "probe", "serve")
	h.Kubectl("wait", "--for=condition=Ready", "pod/good", "--timeout=60s")
	if log := h.Log(); !strings.Contains(log, broken) {
		t.Errorf("the log does not name %s:\n%s", broken, log)
	}

	broken2 := truncate(host.WriteArchive(t, h.Dir, "skiff.test/broken:v2"))
	good2 := host.WriteArchive(t, h.Dir, "skiff.test/good:v2")
	r := h.Run("skiff", "images", "import", broken2, good2)
	if r.Code != 1 || !strings.Contains(r.Stderr, "skiff: images import: "+broken2+": ") {
		t.Errorf("exit code %d, message %s", r.Code, r.Stderr)
	}
	if r.Stdout != "skiff.test/good:v2\n" {
		t.Errorf("imported %q", r.Stdout)
	}
	list := h.Skiff("images", "list")
	for name, want := range map[string]bool{"good:v1": true, "good:v2": true, "broken:v1": false, "broken:v2": false} {
		if strings.Contains(list, name) != want {
			t.Errorf("%s is listed: %v, want %v\n%s", name, !want, want, list)
		}
	}
}

// directory creates a directory in the host's data directory, which may not exist yet.
func directory(t *testing.T, h *host.Host, name string) string {
	t.Helper()
	path := filepath.Join(h.DataDir, name)
	if err := os.MkdirAll(path, 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
