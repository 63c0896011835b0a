package localvolume

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/volumeapi"
)

// nameOf returns the name of the directory for a volume of the claim "data".
func nameOf(namespace string, number int) string {
	return fmt.Sprintf("%s_data_pvc-00000000-0000-0000-0000-%012d", namespace, number)
}

var name = nameOf("shop", 1)

// node is a running Manager, and a client for it.
type node struct {
	*Manager
	t   *testing.T
	api volumeapi.Client
	cfg Config
	// dir is the default directory for volumes, and other another one. never is allowed, but does not exist.
	dir, other, never string
	inUse             map[string]bool
	events            []string
	stop              func()
}

func newNode(t *testing.T, o Options) *node {
	n := &node{t: t, other: t.TempDir(), never: filepath.Join(t.TempDir(), "never"), inUse: map[string]bool{}}
	o.OtherDirs = []string{n.other, n.never}
	n.cfg = Config{
		Options: o, DataDir: t.TempDir(), Node: "box", Log: slog.New(slog.DiscardHandler),
		InUse: func(path string) bool { return n.inUse[path] }, Warn: func(reason, _ string) { n.events = append(n.events, reason) },
	}
	n.api.Nodes = n
	n.start()
	t.Cleanup(func() { n.stop() })
	return n
}

func (n *node) start() {
	m := New(n.cfg)
	n.Manager, n.dir = m, filepath.Join(n.cfg.DataDir, "volumes")
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = m.Run(ctx)
	}()
	n.stop = func() {
		m.awaitSweep(ctx)
		cancel()
		<-done
		m.Close()
	}
}

func (n *node) Request(ctx context.Context, _, method, path string, body []byte) (*http.Response, error) {
	w := httptest.NewRecorder()
	n.ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(string(body))))
	return w.Result(), nil
}

func (n *node) ensure(r volumeapi.Request) (string, error) {
	resp, err := n.api.Ensure(n.t.Context(), "box", r)
	return resp.Path, err
}

// create creates a volume with a file of this size, and returns its path.
func (n *node) create(r volumeapi.Request, size int) string {
	n.t.Helper()
	path, err := n.ensure(r)
	must(n.t, err)
	must(n.t, os.WriteFile(path+"/photo", make([]byte, size), 0o644))
	return path
}

func (n *node) delete(path string) error {
	return n.api.Delete(n.t.Context(), "box", volumeapi.Deletion{Path: path})
}

func (n *node) inventory() volumeapi.Inventory {
	n.t.Helper()
	i, err := n.api.Inventory(n.t.Context(), "box")
	must(n.t, err)
	return i
}

// locate returns the directory that a pod gets for a volume with this path.
func (n *node) locate(path string) (string, error) {
	v := &corev1.PersistentVolume{Name: "pv"}
	v.Spec.Local = &corev1.LocalVolumeSource{Path: path}
	return n.Locate(&corev1.PersistentVolumeClaim{Namespace: "shop", Name: "mounted"}, v)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, what string, err error, status int, text string) {
	t.Helper()
	if err == nil || volumeapi.StatusOf(err) != status || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: %v (%d), want %q (%d)", what, err, volumeapi.StatusOf(err), text, status)
	}
}

func TestEnsure(t *testing.T) {
	n := newNode(t, Options{})
	want := filepath.Join(n.dir, name)
	for range 2 {
		if path, err := n.ensure(volumeapi.Request{Name: name, Size: 1 << 20}); err != nil || path != want {
			t.Fatalf("create: %s, %v", path, err)
		}
	}
	if info, err := os.Stat(want); err != nil || info.Mode().Perm() != 0o777 {
		t.Errorf("directory: %v, %v, want mode 0777", info, err)
	}
	_, err := n.ensure(volumeapi.Request{Name: nameOf("shop", 2), Exists: true})
	wantError(t, "grow a missing volume", err, http.StatusInternalServerError, "does not exist")
	if len(n.events) > 1 {
		t.Errorf("more than one warning: %q", n.events)
	}
}

// TestForeign checks that no request reaches a directory that Skiff has not made.
func TestForeign(t *testing.T) {
	n := newNode(t, Options{})
	victim := t.TempDir()
	for _, r := range []volumeapi.Request{
		{Name: "../" + name}, {Name: "x"}, {Name: "my_photos_2020"}, {Name: newPrefix + name}, {Name: name, Parent: victim}, {Name: name, Parent: n.dir + "/.."},
		{Name: name, Parent: volumeapi.K3sDir}, {Name: name, Source: "/etc"}, {Name: name, Source: n.dir + "/" + nameOf("shop", 2)},
	} {
		_, err := n.ensure(r)
		wantError(t, fmt.Sprint("create ", r), err, volumeapi.StatusRefused, "")
	}
	theirs := []string{victim + "/" + name, n.other + "/my_photos_2020", n.other + "/.removed-my_photos_2020", n.other + "/" + trashDir + "/notes"}
	for _, dir := range theirs {
		must(t, os.MkdirAll(dir, 0o755))
	}
	for _, path := range append([]string{"", "/", "/etc", n.dir, n.other + "/../" + filepath.Base(victim) + "/" + name}, theirs...) {
		wantError(t, "delete "+path, n.delete(path), volumeapi.StatusRefused, "left alone")
		wantError(t, "purge "+path, n.api.Purge(t.Context(), "box", path), volumeapi.StatusRefused, "left alone")
		if erase(path, nil) == nil {
			t.Errorf("erase accepts %q", path)
		}
	}
	n.create(volumeapi.Request{Name: nameOf("shop", 3), Parent: n.other}, 1)
	if list := n.inventory().Volumes; len(list) != 1 {
		t.Errorf("volumes: %+v", list)
	}
	must(t, EraseAll(n.cfg.DataDir))
	for _, dir := range theirs {
		if !exists(dir) {
			t.Errorf("%s is gone", dir)
		}
	}
}

func TestMissingDisk(t *testing.T) {
	for _, which := range []string{"default", "other"} {
		t.Run(which, func(t *testing.T) {
			n := newNode(t, Options{})
			dir := map[string]string{"default": n.dir, "other": n.other}[which]
			path := n.create(volumeapi.Request{Name: name, Parent: dir}, 1)
			must(t, CheckMounted(n.cfg.DataDir, []string{n.other}))
			// Without the disk, there is an empty directory.
			n.stop()
			away := filepath.Join(t.TempDir(), "away")
			must(t, os.Rename(dir, away))
			must(t, os.Mkdir(dir, 0o755))
			n.start()
			_, err := n.ensure(volumeapi.Request{Name: nameOf("shop", 2), Parent: dir})
			wantError(t, "create", err, http.StatusInternalServerError, "not mounted")
			wantError(t, "delete", n.delete(path), http.StatusInternalServerError, "not mounted")
			_, err = n.locate(path)
			wantError(t, "mount", err, 0, "not mounted")
			wantError(t, "check", CheckMounted(n.cfg.DataDir, []string{n.other}), 0, "not mounted")
			wantError(t, "erase all", EraseAll(n.cfg.DataDir), 0, "not mounted")
			if i := n.inventory(); !i.Incomplete || len(i.Problems) != 1 {
				t.Errorf("inventory: %+v", i)
			}
			must(t, os.Remove(dir)) // only if nothing was written there
			must(t, os.Rename(away, dir))
			if got, err := n.locate(path); got != path {
				t.Errorf("with the disk: %s, %v", got, err)
			}
		})
	}
	n := newNode(t, Options{})
	_, err := n.ensure(volumeapi.Request{Name: name, Parent: n.never})
	wantError(t, "create in a missing directory", err, volumeapi.StatusRefused, "never does not exist")
}

// TestFormerDisks checks that a missing disk is noticed after an upgrade.
func TestFormerDisks(t *testing.T) {
	dataDir, other := t.TempDir(), t.TempDir()
	must(t, os.Mkdir(dataDir+"/volumes", 0o700))
	must(t, os.WriteFile(dataDir+"/volumes/"+formerDisksFile, []byte(other+"\n"), 0o600))
	wantError(t, "check", CheckMounted(dataDir, []string{other}), 0, "not mounted")
}

// TestMoved checks that volumes are found after the data directory has been copied, and that the original is left alone.
func TestMoved(t *testing.T) {
	n := newNode(t, Options{})
	old := n.create(volumeapi.Request{Name: name}, 1)
	n.stop()
	ssd := t.TempDir()
	must(t, os.CopyFS(ssd, os.DirFS(n.cfg.DataDir)))
	n.cfg.DataDir = ssd
	n.start()
	moved := filepath.Join(n.dir, name)
	if got, err := n.locate(old); got != moved {
		t.Errorf("mount: %s, %v", got, err)
	}
	if got, err := n.ensure(volumeapi.Request{Name: name, Parent: filepath.Dir(old), Exists: true}); got != moved {
		t.Errorf("grow: %s, %v", got, err)
	}
	if _, err := n.ensure(volumeapi.Request{Name: nameOf("shop", 2), Source: old}); err != nil {
		t.Errorf("copy: %v", err)
	}
	must(t, n.delete(old))
	if exists(moved) || !exists(old) || !exists(filepath.Join(n.dir, trashDir, name, "photo")) {
		t.Error("the volume in the new directory was not the one that went to the trash")
	}
	// Without the new disk, pods must not get the old copy.
	must(t, os.Remove(filepath.Join(n.dir, markFile)))
	_, err := n.locate(old)
	wantError(t, "mount without the disk", err, 0, "not mounted")
}

func TestClone(t *testing.T) {
	n := newNode(t, Options{})
	source := n.create(volumeapi.Request{Name: name}, 4)
	path, err := n.ensure(volumeapi.Request{Name: nameOf("shop", 2), Source: source})
	must(t, err)
	if data, err := os.ReadFile(path + "/photo"); err != nil || len(data) != 4 {
		t.Errorf("copied file: %q, %v", data, err)
	}
	if left, err := directory(n.dir).list("", newPrefix); err != nil || len(left) > 0 {
		t.Errorf("unfinished: %v, %v", left, err)
	}
}

func TestEraseAll(t *testing.T) {
	n := newNode(t, Options{})
	n.create(volumeapi.Request{Name: name}, 1)
	must(t, n.delete(n.create(volumeapi.Request{Name: nameOf("shop", 2), Parent: n.other}, 1)))
	// Another node shares the other directory.
	neighbor := New(Config{Options: n.cfg.Options, DataDir: t.TempDir(), Node: "neighbor", Warn: func(string, string) {}})
	theirs, err := neighbor.Ensure(t.Context(), volumeapi.Request{Name: nameOf("shop", 3), Parent: n.other})
	must(t, err)
	n.stop()
	n.stop = func() {}
	if all, err := Stored(n.cfg.DataDir); err != nil || len(all) != 3 {
		t.Errorf("stored: %+v, %v", all, err)
	}
	must(t, EraseAll(n.cfg.DataDir))
	if left, err := Stored(n.cfg.DataDir); err != nil || len(left) != 1 || left[0].Path != theirs.Path {
		t.Errorf("left: %+v, %v", left, err)
	}
	must(t, os.Remove(theirs.Path))
	must(t, EraseAll(n.cfg.DataDir))
	for _, dir := range []string{n.cfg.DataDir, n.other} {
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("left in %s: %v, %v", dir, left, err)
		}
	}
}
