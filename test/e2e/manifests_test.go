package e2e

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

const (
	shopManifest = "{apiVersion: v1, kind: ConfigMap, metadata: {name: shop}}\n"
	appManifest  = `---
{apiVersion: v1, kind: Namespace, metadata: {name: app}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: app}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: app}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
`
	appObjects = "jsonpath={range .items[*]}{.metadata.uid}{.metadata.deletionTimestamp} {end}"
)

// awaitOutput waits until a command of skiff prints a text, whatever its exit code.
func awaitOutput(t *testing.T, h *host.Host, want string, args ...string) {
	t.Helper()
	eventually(t, fmt.Sprintf("skiff %s prints %q", strings.Join(args, " "), want), func() error {
		if r := h.Run("skiff", args...); !strings.Contains(r.Stdout, want) {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	})
}

// applyMarker puts a new file on a server and waits for its object, so that the leader has looked at all files.
func applyMarker(t *testing.T, h *host.Host, name string) {
	t.Helper()
	write(t, filepath.Join(h.DataDir, "manifests", name+".yaml"), strings.Replace(shopManifest, "shop", name, 1))
	awaitOutput(t, h, name, "kubectl", "get", "configmap", name, "-o", "name")
}

// TestManifestsOfServers changes files on each of three servers, and loses the one that has them.
func TestManifestsOfServers(t *testing.T) {
	t.Parallel()
	c := newBoxes(t, host.Config{})
	for _, h := range c.servers {
		write(t, filepath.Join(directory(t, h, "manifests"), "shop.yaml"), shopManifest)
	}
	c.start(t, "--disable-agent")
	first, others := c.leader(t, c.servers[0])
	secret, archive := rand.Text(), make([]byte, 5<<20)
	_, _ = rand.Read(archive) // never fails
	changed := shopManifest + appManifest + "# " + secret + "\n"
	write(t, filepath.Join(first.DataDir, "manifests/shop.yaml"), changed)
	write(t, filepath.Join(first.DataDir, "static/charts/large.tgz"), string(archive))
	awaitOutput(t, first, "data", "kubectl", "get", "pvc", "-n", "app")
	objects := func() string {
		return others[0].Kubectl("get", "namespace/app", "configmap/settings", "pvc/data", "-n", "app", "-o", appObjects)
	}
	before := objects()

	t.Log("a file on a follower takes effect")
	applyMarker(t, others[0], "follower")

	t.Log("the next leader does not use its older copy")
	awaitOutput(t, others[0], "large.tgz", "manifest", "list")
	first.Kill()
	applyMarker(t, others[1], "elected")
	if now := objects(); now != before {
		t.Errorf("the objects were %s, and are %s", before, now)
	}
	awaitOutput(t, others[0], others[1].NodeName+" has a stale copy of the manifest shop.yaml", "status")

	t.Log("the files of the dead server can be exported and removed")
	if got := others[0].Skiff("manifest", "export", "shop.yaml"); got != changed {
		t.Errorf("exported %q", got)
	}
	refused(t, others[0].Run("skiff", "manifest", "export", "--to", others[0].DataDir), 1, `^skiff: manifest export: manifests/shop.yaml: .* exists with other content; --force replaces it$`)
	others[0].Skiff("manifest", "export", "--to", others[0].DataDir, "--force")
	if got, err := os.ReadFile(filepath.Join(others[0].DataDir, "static/charts/large.tgz")); !bytes.Equal(got, archive) {
		t.Errorf("the exported archive has %d bytes: %v", len(got), err)
	}
	if kept, _ := filepath.Glob(filepath.Join(others[0].DataDir, "manifests/.shop.yaml.*")); len(kept) != 1 {
		t.Errorf("the replaced copy was kept as %q", kept)
	}
	if got := others[1].Kubectl("get", "--raw", "/static/charts/large.tgz"); got != string(archive) {
		t.Errorf("the served archive has %d bytes", len(got))
	}
	refused(t, others[1].Run("skiff", "manifest", "remove", "shop.yaml", "typo.yaml"), 1, `^skiff: manifest remove: the cluster has no file manifests/typo.yaml; .*$`)
	others[1].Skiff("manifest", "remove", "shop.yaml")
	others[1].Kubectl("wait", "--for=delete", "configmap/settings", "-n", "app", "--timeout=60s")
	awaitOutput(t, others[1], "PersistentVolumeClaim app/data", "manifest", "list")
	if got := others[1].Kubectl("get", "namespace/app", "pvc/data", "-n", "app", "-o", "jsonpath={.items[*].metadata.deletionTimestamp}"); got != "" {
		t.Errorf("the namespace or the claim was deleted at %s", got)
	}

	t.Log("the store has no file in plain text")
	err := filepath.WalkDir(filepath.Join(first.DataDir, "store"), func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, []byte(secret)) || bytes.Contains(data, archive[:32]) {
			t.Errorf("%s has one", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// TestLinkedManifest restores a backup whose manifest was a link into a checkout, next to files that are newer.
func TestLinkedManifest(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	target, link := filepath.Join(h.Dir, "app.yaml"), filepath.Join(directory(t, h, "manifests/apps"), "app.yaml")
	write(t, target, shopManifest)
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	h.Start("--disable-agent")
	awaitOutput(t, h, "shop", "kubectl", "get", "configmaps")
	write(t, target, appManifest)
	awaitOutput(t, h, "data", "kubectl", "get", "pvc", "-n", "app")
	objects := func() string {
		return h.Kubectl("get", "namespace/app", "configmap/settings", "pvc/data", "-n", "app", "-o", appObjects)
	}
	before := objects()
	file, key := filepath.Join(h.Dir, "backup"), filepath.Join(h.Dir, "passphrase")
	h.Skiff("backup", "save", file)
	write(t, key, h.Skiff("backup", "passphrase"))
	h.Stop()
	h.Skiff("uninstall", "--yes")

	if err := errors.Join(os.Remove(target), os.RemoveAll(link)); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(directory(t, h, "manifests"), "newer.yaml"), shopManifest)
	h.Skiff("backup", "restore", file, "--backup-passphrase-file", key)
	h.Start("--disable-agent")
	applyMarker(t, h, "restored")
	if now := objects(); now != before {
		t.Errorf("the objects were %s, and are %s", before, now)
	}
	if got := h.Skiff("manifest", "export", "apps/app.yaml"); got != appManifest {
		t.Errorf("exported %q", got)
	}
	awaitOutput(t, h, "stale copy of the manifest newer.yaml", "status")
}
