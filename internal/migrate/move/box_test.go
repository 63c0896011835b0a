package move

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"skiff/internal/files/paths"
	"skiff/internal/migrate/objects"
	"skiff/internal/protocol/volumeapi"
)

const (
	uid1, uid2 = "pvc-11111111-1111-1111-1111-111111111111", "pvc-22222222-2222-2222-2222-222222222222"
	k3sDir     = "var/lib/rancher/k3s"
	shopAtK3s  = k3sDir + "/storage/" + uid1 + "_shop_data"
	shopMoved  = "var/lib/skiff/volumes/shop_data_" + uid1
	blogStays  = "mnt/ssd/" + uid2 + "_blog_data"
	guardFile  = "etc/rancher/k3s/config.yaml.d/zz-skiff.yaml"
)

// fakeBox has real files in a temporary directory, and services that are only flags. It fails the test if an
// application runs twice, or without its data.
type fakeBox struct {
	*testing.T
	root string
	j    *Journal
	// at is called before and after everything that the migration does, and may return an error or panic.
	at    func(point string) error
	notes []string
	// line is set on a further box.
	line *Line

	installed, seeded, skiffRuns                  bool
	k3sEnabled, k3sRuns, paused, unmounted, froze bool
}

func newFakeBox(t *testing.T) *fakeBox {
	root, err := os.MkdirTemp("/dev/shm", "move") // on a disk, the syncs of all cases take many seconds
	if err != nil {
		root = t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	b := &fakeBox{T: t, root: paths.Resolve(root), at: func(string) error { return nil }, k3sEnabled: true, k3sRuns: true}
	for _, file := range []string{
		shopAtK3s + "/orders", blogStays + "/posts", k3sDir + "/storage/orphan/photo", k3sDir + "/by-hand/notes",
		k3sDir + "/server/db/snapshots/monday", k3sDir + "/server/manifests/app.yaml", k3sDir + "/agent/containerd/layer", k3sDir + "/data/abc/bin/k3s",
		"var/lib/kubelet/pods/uid/emptydir", "var/lib/kubelet/plugins/driver/state", "var/log/pods/log",
		"etc/rancher/k3s/config.yaml", "etc/k3s.service", "bin/k3s", "bin/k3s-uninstall.sh", "bin/k3s-killall.sh",
	} {
		b.write(file, "#!/bin/sh\n"+filepath.Base(file)+"\n")
	}
	b.must(errors.Join(os.Symlink("k3s", b.path("bin/kubectl")), os.Symlink("k3s", b.path("bin/ctr"))))
	return b
}

func (b *fakeBox) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b *fakeBox) path(name string) string { return filepath.Join(b.root, name) }

func (b *fakeBox) write(name, text string) {
	b.must(errors.Join(os.MkdirAll(filepath.Dir(b.path(name)), 0o755), os.WriteFile(b.path(name), []byte(text), 0o755)))
}

// files returns the content of all files and the targets of all links, except for those of the journal.
func (b *fakeBox) files() map[string]string {
	files := map[string]string{}
	b.must(filepath.WalkDir(b.root, func(path string, e fs.DirEntry, err error) error {
		if name := strings.TrimPrefix(path, b.root+"/"); err == nil && !e.IsDir() && !paths.Within(name, "migration") {
			text, _ := os.ReadFile(path)
			if files[name] = string(text); e.Type()&fs.ModeSymlink != 0 {
				target, _ := os.Readlink(path)
				files[name] = "-> " + strings.TrimPrefix(target, b.root+"/")
			}
		}
		return err
	}))
	return files
}

func (b *fakeBox) wantFiles(want map[string]string) {
	b.Helper()
	got, all := b.files(), maps.Clone(want)
	maps.Copy(all, got)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if got[name] != want[name] {
			b.Errorf("%s has %q, want %q", name, got[name], want[name])
		}
	}
}

func (b *fakeBox) layout(mountPoints ...string) Layout {
	l := Layout{
		K3sDir: b.path(k3sDir), Storage: b.path(k3sDir + "/storage"), Volumes: b.path("var/lib/skiff/volumes"),
		Removes: func(path string) bool { return paths.Within(path, b.path(k3sDir)) }, Shared: []string{b.path("var/lib/kubelet"), b.path("var/log/pods")},
	}
	for _, point := range mountPoints {
		l.MountPoints = append(l.MountPoints, b.path(point))
	}
	return l
}

func (b *fakeBox) place(l Layout) (*Placement, error) {
	volumes := []objects.Volume{
		{Name: uid1, Node: "one", Path: b.path(shopAtK3s), Namespace: "shop", Claim: "data"},
		{Name: uid2, Node: "one", Path: b.path(blogStays), Namespace: "blog", Claim: "data"},
	}
	for i, v := range volumes {
		volumes[i].NewPath = l.VolumePath("one")(v)
	}
	return l.Place(volumes)
}

func (b *fakeBox) migration() *Migration { return &Migration{Journal: b.j, Box: b, Show: b} }

func (b *fakeBox) move() error {
	lock, err := Lock(b.path("migration"))
	b.must(err)
	defer lock.Close()
	b.j = &Journal{Line: b.line, K3s: K3s{
		Service: "k3s", ServiceFile: b.path("etc/k3s.service"), Enabled: true, Program: b.path("bin/k3s"), DataDir: b.path(k3sDir),
		KubeletDir: b.path("var/lib/kubelet"), Guards: []string{b.path(guardFile)},
	}}
	b.must(b.j.Begin(b.path("migration")))
	return b.migration().Run(b.Context())
}

// boot is a start after a power cut.
func (b *fakeBox) boot() error {
	var err error
	b.j, err = Read(b.path("migration"))
	b.must(err)
	b.k3sRuns, b.paused, b.skiffRuns = false, false, false
	if b.k3sEnabled && !exists(b.path(guardFile)) {
		b.runK3s()
	}
	if !b.installed {
		if !b.k3sRuns || b.froze {
			b.Fatal("nothing comes up")
		}
		if b.j != nil { // the user does that, some day
			return b.migration().Undo(b.Context())
		}
		return nil
	}
	if b.j.Phase.SkiffMayRun() {
		b.runSkiff()
	}
	return b.migration().Resume(b.Context())
}

func (b *fakeBox) runK3s() {
	if _, err := os.Readlink(b.path(shopAtK3s)); b.skiffRuns || err == nil || exists(b.path(guardFile)) {
		b.Fatalf("k3s starts too early, in %+v", b.j)
	}
	b.k3sRuns, b.unmounted = true, false
}

func (b *fakeBox) runSkiff() {
	if b.k3sRuns || b.k3sEnabled || !exists(b.path(guardFile)) || !b.seeded || !exists(b.path(shopMoved)) {
		b.Fatalf("skiff starts too early, in %+v", b.j)
	}
	b.skiffRuns = true
}

func (b *fakeBox) do(name string, effect func()) error {
	if err := b.at("before " + name); err != nil {
		return err
	}
	effect()
	return b.at("after " + name)
}

func (b *fakeBox) Begin(name string) func(error) {
	_ = b.at("line " + name)
	return func(error) { _ = b.at("end of line " + name) }
}

func (b *fakeBox) Note(text string) {
	b.notes = append(b.notes, strings.ReplaceAll(text, b.root+"/", ""))
}

func (b *fakeBox) Install(context.Context) error {
	return b.do("Install", func() { b.installed = true })
}

func (b *fakeBox) Uninstall(context.Context) error {
	return b.do("Uninstall", func() { b.installed, b.seeded = false, false })
}

func (b *fakeBox) Copy(context.Context) error {
	const to = "var/lib/skiff/manifests/app.yaml"
	return b.do("Copy", func() {
		b.j.Copies = []Copy{{From: b.path(k3sDir + "/server/manifests/app.yaml"), To: b.path(to)}}
		b.must(b.j.Save())
		b.write(to, "app")
		b.j.Copies[0].Sum = Sum(b.path(to))
	})
}

func (b *fakeBox) Freeze(context.Context) error { return b.do("Freeze", func() { b.froze = true }) }

func (b *fakeBox) Thaw(context.Context) error {
	if !b.k3sRuns || b.paused {
		return errors.New("k3s does not answer")
	}
	return b.do("Thaw", func() { b.froze = false })
}

func (b *fakeBox) DisableK3s(context.Context) error {
	return b.do("DisableK3s", func() { b.k3sEnabled = false })
}

func (b *fakeBox) StartK3s(context.Context) error {
	return b.do("StartK3s", func() { b.k3sEnabled = true; b.runK3s() })
}

func (b *fakeBox) Read(context.Context) error {
	return b.do("Read", func() {
		p, err := b.place(b.layout())
		b.must(err)
		b.j.Moves, b.paused = p.Moves, true
	})
}

func (b *fakeBox) ContinueK3s(context.Context) error {
	if b.paused && b.unmounted {
		b.Fatal("k3s goes on without its volumes")
	}
	return b.do("ContinueK3s", func() { b.paused = false })
}

func (b *fakeBox) Seed(context.Context) error { return b.do("Seed", func() { b.seeded = true }) }

func (b *fakeBox) StopK3s(context.Context) error {
	b.unmounted = true // also if it fails
	return b.do("StopK3s", func() { b.k3sRuns, b.paused = false, false })
}

func (b *fakeBox) EndK3s(context.Context) error {
	return b.do("EndK3s", func() { b.k3sRuns, b.paused = false, false })
}

func (b *fakeBox) Pause(ctx context.Context) error {
	b.seeded = true // by the first box
	return b.Read(ctx)
}

func (b *fakeBox) Clear(context.Context) error { return b.do("Clear", func() {}) }

func (b *fakeBox) Volumes() (list []volumeapi.Volume, err error) {
	for _, pattern := range []string{"var/lib/skiff/volumes/*_pvc-*", "var/lib/skiff/volumes/.trash/*", "mnt/ssd/.trash/*"} {
		paths, _ := filepath.Glob(b.path(pattern))
		for _, path := range paths {
			v := volumeapi.Volume{Namespace: "new", Claim: "data", Path: path}
			if strings.Contains(path, ".trash") {
				v.Deleted = time.Now()
			}
			list = append(list, v)
		}
	}
	return list, b.do("Volumes", func() {})
}

func (b *fakeBox) Forget(string) error { return b.do("Forget", func() {}) }

func (b *fakeBox) StartSkiff(context.Context) error { return b.do("StartSkiff", b.runSkiff) }

func (b *fakeBox) StopSkiff(context.Context) error {
	if b.k3sRuns {
		b.Fatal("that would stop the pods of k3s")
	}
	return b.do("StopSkiff", func() { b.skiffRuns = false })
}

func (b *fakeBox) Verify(context.Context) error { return b.do("Verify", func() {}) }

// String describes the state of the services.
func (b *fakeBox) String() string {
	return fmt.Sprintf("k3s: enabled %t, serves %t; skiff: installed %t, runs %t; journal %t", b.k3sEnabled, b.k3sRuns && !b.paused && !b.froze, b.installed, b.skiffRuns, Exists(b.path("migration")))
}

const (
	withK3s   = "k3s: enabled true, serves true; skiff: installed false, runs false; journal false"
	withSkiff = "k3s: enabled false, serves false; skiff: installed true, runs true; journal true"
)
