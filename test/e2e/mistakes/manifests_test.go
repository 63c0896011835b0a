package mistakes

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/test/e2e/host"
	model "skiff/test/mistakes"
)

// editionHead begins each manifest. Its ConfigMap shows which editions the cluster has applied.
const editionHead = "# edition %d\n"

const editionYAML = editionHead + `apiVersion: v1
kind: ConfigMap
metadata: {name: edition-%[1]d, namespace: default, labels: {edition: "%[1]d"}}
`

const namespaceYAML = `---
apiVersion: v1
kind: Namespace
metadata: {name: %s}
`

// appYAML takes namespace, name and node. The file is random, so that a pod in a new volume cannot hide the loss of the old one.
const appYAML = `---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %[2]s, namespace: %[1]s}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: %[2]s, namespace: %[1]s}
spec:
  nodeSelector: {kubernetes.io/hostname: %[3]s}
  terminationGracePeriodSeconds: 0
  automountServiceAccountToken: false
  containers:
    - name: main
      image: ` + host.BoxImage + `
      command: [sh, -c, "[ -e /data/photo ] || head -c 65536 /dev/urandom >/data/photo; sha256sum /data/photo; exec sleep 86400"]
      volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: %[2]s}}]
`

// objects returns the YAML of apps. It stays the same when their volumes move: a copy of an edition must not
// differ from the original, and the node selector of a pod is immutable.
func (c *cluster) objects(apps ...string) (text string) {
	for _, app := range apps {
		namespace, name, _ := strings.Cut(app, "/")
		if doc := fmt.Sprintf(namespaceYAML, namespace); !strings.Contains(text, doc) {
			text += doc
		}
		c.firstNodes[app] = cmp.Or(c.firstNodes[app], c.next.Volumes[app].Node)
		text += fmt.Sprintf(appYAML, namespace, name, c.firstNodes[app])
	}
	return text
}

func (b *box) manifest(file string) string { return filepath.Join(b.DataDir, "manifests", file) }

func (c *cluster) writeFile(path, text string) {
	c.must(os.MkdirAll(filepath.Dir(path), 0o700))
	c.must(os.WriteFile(path, []byte(text), 0o600))
}

// write writes the edition that the file has on the box after the step.
func (c *cluster) write(s model.Step) {
	edition := c.next.Boxes[s.Box].Folder[s.File]
	c.writeFile(c.boxes[s.Box].manifest(s.File), fmt.Sprintf(editionYAML, edition)+c.objects(c.next.Editions[edition]...))
}

func (c *cluster) append(s model.Step) {
	c.write(s)
	c.awaitApp(c.server(), s.App)
}

func (c *cluster) copy(s model.Step) {
	c.write(s)
	c.awaitFolder(s.Box)
}

// link moves the content to a checkout outside of the data directory. Later edits go through the link.
func (c *cluster) link(s model.Step) {
	b := c.boxes[s.Box]
	text, err := os.ReadFile(b.manifest(s.File))
	c.must(err)
	checkout := filepath.Join(b.Dir, fmt.Sprint("checkout-", c.begun))
	target, link := filepath.Join(checkout, path.Base(s.File)), filepath.Join(checkout, "link")
	c.writeFile(target, string(text))
	c.must(os.Symlink(target, link))
	c.must(os.Rename(link, b.manifest(s.File)))
	c.awaitFolder(s.Box)
}

func (c *cluster) move(s model.Step) {
	b := c.boxes[s.Box]
	to := b.manifest(model.Moved(s.File))
	c.must(os.MkdirAll(filepath.Dir(to), 0o700))
	c.must(os.Rename(b.manifest(s.File), to))
	c.awaitFolder(s.Box)
}

func (c *cluster) remove(s model.Step) {
	c.must(os.Remove(c.boxes[s.Box].manifest(s.File)))
	c.awaitFolder(s.Box)
}

func (c *cluster) empty(s model.Step) {
	for _, file := range slices.Sorted(maps.Keys(c.world.Boxes[s.Box].Folder)) {
		c.must(os.Remove(c.boxes[s.Box].manifest(file)))
	}
	c.awaitFolder(s.Box)
}

func (c *cluster) withdraw(s model.Step) { c.server().Skiff("manifest", "remove", s.File) }

// awaitFolder waits until a server, if it runs, has noticed what is in its folder. Otherwise, a change
// without an effect on the objects could be overtaken by the next step.
func (c *cluster) awaitFolder(name string) {
	if !slices.Contains(c.next.Servers(model.Running), name) {
		return
	}
	want := map[string]string{}
	for file, edition := range c.next.Stored {
		local, there := c.next.Boxes[name].Folder[file]
		want["manifests/"+file] = describeCopy(there && local == edition, there && local != edition)
	}
	c.eventually("skiff manifest list shows the files, and the copies that are out of date", func() error {
		out, err := c.boxes[name].try("manifest", "list", "-o", "json")
		if err != nil {
			return err
		}
		var list struct {
			Files []struct {
				Name          string
				Copies, Stale []string
			}
		}
		c.must(json.Unmarshal([]byte(out), &list))
		got := map[string]string{}
		for _, f := range list.Files {
			got[f.Name] = describeCopy(slices.Contains(f.Copies, name), slices.Contains(f.Stale, name))
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("for %s it shows %v instead of %v:\n%s", name, got, want, out)
		}
		return nil
	})
}

func describeCopy(current, stale bool) string {
	switch {
	case stale:
		return "stale"
	case current:
		return "current"
	}
	return "none"
}

// readFolder returns the editions in a box's folder.
func (c *cluster) readFolder(b *box) model.Files {
	files, dir := model.Files{}, os.DirFS(b.manifest(""))
	err := fs.WalkDir(dir, ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(file) != ".yaml" {
			return err
		}
		text, err := fs.ReadFile(dir, file)
		if err != nil {
			return err
		}
		var edition int
		_, err = fmt.Sscanf(string(text), editionHead, &edition)
		files[file] = edition
		return err
	})
	if !errors.Is(err, fs.ErrNotExist) {
		c.must(err)
	}
	return files
}

// awaitManifests waits until the leader has pruned all that it is going to: it applies a second file only
// after it has finished the pass with the first.
func (c *cluster) awaitManifests() {
	leader := c.leader(c.server())
	for _, name := range []string{"last-but-one", "last"} {
		c.writeFile(leader.manifest(name+".yaml"), fmt.Sprintf("{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}}\n", name))
		c.eventually("a new manifest is applied", func() error {
			_, err := c.client(leader).CoreV1().ConfigMaps("default").Get(c.Context(), name, metav1.GetOptions{})
			return err
		})
	}
}
