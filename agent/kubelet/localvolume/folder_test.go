package localvolume

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/paths"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/internal/restic"
)

// TestFolderIsNeverLost takes a volume that stands for a folder through everything that destroys other volumes.
func TestFolderIsNeverLost(t *testing.T) {
	n, claim := newNode(t, Options{}), &corev1.PersistentVolumeClaim{}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	has := func(pattern, want string) {
		t.Helper()
		files, _ := filepath.Glob(filepath.Join(n.cfg.DataDir, "manifests", pattern))
		if len(files) != 1 {
			t.Fatalf("%s matches %q", pattern, files)
		}
		if got, err := os.ReadFile(files[0]); string(got) != want {
			t.Fatalf("%s has %q, expected %q: %v", files[0], got, want, err)
		}
	}
	folder := filepath.Join(n.cfg.DataDir, "manifests", "wiki")
	pv := volumeapi.NewVolume("pv", claim, &corev1.Node{}, filepath.Join(n.dir, name))
	pv.Annotations[volumeapi.AnnotationFolder] = "manifests/wiki"
	if _, err := n.Locate(claim, pv); err == nil || !strings.Contains(err.Error(), "is missing") || !n.LacksFolder("manifests/wiki") {
		t.Fatalf("a pod does not wait for a missing folder: %v", err)
	}
	must(os.MkdirAll(folder, 0o700))
	must(os.WriteFile(filepath.Join(folder, "page"), []byte("new"), 0o600))
	mounted, err := n.Locate(claim, pv)
	must(err)
	if saved, _, err := n.Current(volumeapi.PathOf(pv)); mounted != folder || saved != folder {
		t.Fatalf("pods get %s, and backups %s: %v", mounted, saved, err)
	}

	at, tree := volumedata.Place{Area: volumedata.Restores, Name: name, Folder: "manifests/wiki"}, restic.ID{1}
	fetch := func() {
		c, err := n.Copy(at, true)
		must(err)
		must(n.PrepareFiles(c))
		must(os.WriteFile(filepath.Join(c.Files(), "page"), []byte("old"), 0o600))
		must(atomicfile.WriteJSON(c.StateFile(), backupjob.State{Tree: tree}))
	}
	fetch()
	must(n.Discard(t.Context(), volumedata.Discard{Place: at}))
	has("*/page", "new")
	fetch()
	for range 2 {
		_, err := n.Activate(t.Context(), volumedata.Activation{Place: at, Tree: tree, Record: volumeapi.RecordOf(claim, pv)})
		must(err)
	}
	must(n.Discard(t.Context(), volumedata.Discard{Place: at, Erase: true}))

	must(n.Delete(t.Context(), volumeapi.Deletion{Path: volumeapi.PathOf(pv)}))
	if left, _ := Stored(n.cfg.DataDir); len(left) > 0 {
		t.Fatalf("the node still has %v", left)
	}
	_, err = n.Locate(claim, pv)
	must(err)
	must(EraseAll(n.cfg.DataDir))
	has("wiki/page", "old")
	has(".wiki.replaced-*/page", "new")
}

// TestFolderBehindLink lets the container of one application replace a directory that another one mounts.
func TestFolderBehindLink(t *testing.T) {
	n, claim := newNode(t, Options{}), &corev1.PersistentVolumeClaim{}
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	locate := func(volume, folder string) (string, error) {
		pv := volumeapi.NewVolume(volume, claim, &corev1.Node{}, filepath.Join(n.dir, volumedata.DirectoryName("apps", "bind", volume)))
		pv.Annotations[volumeapi.AnnotationFolder] = filepath.Join(root, folder)
		return n.Locate(claim, pv)
	}
	if _, err := locate("pvc-00000000-0000-0000-0000-000000000001", "media"); err != nil {
		t.Fatal(err)
	}
	err = errors.Join(os.Mkdir(root+"/etc", 0o700), os.Symlink("../etc", root+"/media/planted"),
		os.Symlink("media", root+"/own"), os.Symlink("media/planted", root+"/onward"))
	if err != nil {
		t.Fatal(err)
	}
	const other = "pvc-00000000-0000-0000-0000-000000000002"
	for _, folder := range []string{"media/planted", "media/planted/new", "own/planted", "onward"} {
		if path, err := locate(other, folder); err == nil || !strings.Contains(err.Error(), "symbolic link") {
			t.Errorf("%s leads to %q: %v", folder, path, err)
		}
	}
	if exists(root + "/etc/new") {
		t.Error("a directory was made behind the link")
	}
	if path, err := locate("pvc-00000000-0000-0000-0000-000000000003", "own/films"); path != root+"/media/films" {
		t.Errorf("the administrator's link leads to %q: %v", path, err)
	}

	if err := errors.Join(os.Symlink("films", root+"/media/latest"), os.Symlink("..", root+"/media/films/up")); err != nil {
		t.Fatal(err)
	}
	const refused = "refused"
	for hostPath, want := range map[string]string{
		"etc": "", "media": "", "own": "", "media/new": "/media/new", "own/latest/a": "/media/films/a",
		"media/planted/shadow": refused, "onward": refused, "media/films/up": refused,
	} {
		got, err := n.Exposed(filepath.Join(root, hostPath))
		if errors.Is(err, paths.ErrPlanted) {
			got = refused
		}
		if strings.TrimPrefix(got, root) != want {
			t.Errorf("the hostPath %s leads to %q, expected %q: %v", hostPath, got, want, err)
		}
	}

	if err := errors.Join(os.RemoveAll(root+"/media/films"), os.Symlink("../etc", root+"/media/films"), os.Symlink("/usr", root+"/etc/link")); err != nil {
		t.Fatal(err)
	}
	if got, err := n.Exposed(root + "/etc/link"); got != "" || err != nil {
		t.Errorf("a replaced folder casts doubt on the links at its target: %q, %v", got, err)
	}
}

// TestLinkAfterCheck replaces the directory around a folder by a link while it is backed up and restored.
func TestLinkAfterCheck(t *testing.T) {
	n, claim, root := newNode(t, Options{}), &corev1.PersistentVolumeClaim{}, paths.Resolve(t.TempDir())
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	pv := volumeapi.NewVolume("pv", claim, &corev1.Node{}, filepath.Join(n.dir, name))
	pv.Annotations[volumeapi.AnnotationFolder] = root + "/a/data"
	folder, err := n.Locate(claim, pv)
	must(err, os.MkdirAll(root+"/outside/data/secret", 0o700), os.Mkdir(root+"/outside/"+newPrefix+name, 0o700))
	saved, letGo, err := n.HoldFiles(folder)
	must(err)
	defer letGo()
	at, tree := volumedata.Place{Area: volumedata.Restores, Name: name, Folder: folder}, restic.ID{1}
	c, err := n.Copy(at, true)
	must(err)
	c, release, err := c.Hold()
	must(err)
	defer release()

	must(os.Rename(root+"/a", root+"/b"), os.Symlink("outside", root+"/a"))
	if _, _, err := n.HoldFiles(folder); exists(saved+"/secret") || !errors.Is(err, paths.ErrPlanted) {
		t.Errorf("a backup reads the link's target: %v", err)
	}
	must(n.PrepareFiles(c), atomicfile.WriteJSON(c.StateFile(), backupjob.State{Tree: tree}))
	if _, err := n.Activate(t.Context(), volumedata.Activation{Place: at, Tree: tree, Record: volumeapi.RecordOf(claim, pv)}); !errors.Is(err, paths.ErrPlanted) {
		t.Errorf("a restore: %v", err)
	}
	must(n.Discard(t.Context(), volumedata.Discard{Place: at, Erase: true}))
	for _, kept := range []string{"outside/data/secret", "outside/" + newPrefix + name, "b/" + newPrefix + name} {
		if !exists(filepath.Join(root, kept)) {
			t.Errorf("%s is missing", kept)
		}
	}
}
