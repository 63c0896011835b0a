package localvolume

import (
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/files/diskusage"
	"skiff/internal/protocol/volumeapi"
)

const day = 24 * time.Hour

// place returns the place of a volume in the default directory.
func (n *node) place(name string) place { return place{directory(n.dir), name} }

// pass lets virtual time pass.
func pass(d time.Duration) {
	synctest.Sleep(d)
}

func TestUndelete(t *testing.T) {
	n := newNode(t, Options{})
	claim := &corev1.PersistentVolumeClaim{Namespace: "shop", Name: "long-name", Labels: map[string]string{"a": "b"}}
	path := n.create(volumeapi.Request{Name: name, Parent: n.other, Record: volumeapi.RecordOf(claim, nil)}, 1<<20)
	n.inUse[path] = true
	wantError(t, "delete a volume in use", n.delete(path), volumeapi.StatusBusy, "still uses")
	clear(n.inUse)
	wantError(t, "delete only an empty volume", n.api.Delete(t.Context(), "box", volumeapi.Deletion{Path: path, OnlyEmpty: true}), volumeapi.StatusNotEmpty, "")
	wantError(t, "purge a volume outside of the trash", n.api.Purge(t.Context(), "box", path), volumeapi.StatusBusy, "not in the trash")
	must(t, n.delete(path))
	must(t, n.delete(path))
	v := n.inventory().Volumes[0]
	if exists(path) || v.Claim != "long-name" || v.Bytes < 1<<20 || v.Path != filepath.Join(n.other, trashDir, name) || v.Expires.Sub(v.Deleted).Round(time.Hour) != 7*day {
		t.Errorf("in the trash: %+v", v)
	}
	if r, err := n.api.Describe(t.Context(), "box", v.Path); err != nil || r.Path != path || exists(path) {
		t.Fatalf("dry run: %+v, %v", r, err)
	}
	for range 2 {
		r, err := n.api.Undelete(t.Context(), "box", v.Path)
		if err != nil || r.Path != path || r.Claim.Labels["a"] != "b" || !exists(path+"/photo") {
			t.Fatalf("undelete: %+v, %v", r, err)
		}
	}
	must(t, n.delete(path))
	must(t, n.api.Purge(t.Context(), "box", v.Path))
	must(t, n.api.Purge(t.Context(), "box", v.Path))
	if left, _ := filepath.Glob(n.other + "/*/*" + name + "*"); len(left) > 0 || exists(place{directory(n.other), name}.removed()) {
		t.Errorf("left after a purge: %q", left)
	}
}

// TestHostileVolume checks what a tenant's claim and files can make of a volume in the trash.
func TestHostileVolume(t *testing.T) {
	n := newNode(t, Options{})
	claim := &corev1.PersistentVolumeClaim{Namespace: "shop", Name: "data", Annotations: map[string]string{"a": strings.Repeat("<", 250_000)}}
	claim.Spec.Selector = &metav1.LabelSelector{MatchLabels: claim.Annotations}
	path := n.create(volumeapi.Request{Name: name, Record: volumeapi.RecordOf(claim, nil)}, 1)
	must(t, os.MkdirAll(path+strings.Repeat("/d", 250), 0o700))
	must(t, n.delete(path))
	if info, err := os.Stat(n.place(name).recordFile()); err != nil || info.Size() > 1000 {
		t.Errorf("the record: %+v, %v", info, err)
	}
	disk, err := directory(n.dir).space()
	if v := n.inventory().Volumes[0]; err != nil || v.Bytes == 0 || v.Bytes > disk.size {
		t.Errorf("%d bytes on a disk with %d: %v", v.Bytes, disk.size, err)
	}
}

// TestSetAside follows the advice for moving a volume to another disk.
func TestSetAside(t *testing.T) {
	n := newNode(t, Options{})
	path, moved := n.create(volumeapi.Request{Name: name}, 1), filepath.Join(n.other, name)
	must(t, os.CopyFS(moved, os.DirFS(path)))
	must(t, os.Rename(path, filepath.Join(n.dir, "old_"+name)))
	got, err := n.locate(path)
	if list := n.inventory().Volumes; got != moved || len(list) != 1 || list[0].Path != moved {
		t.Errorf("pods get %s, %v; the node lists %+v", got, err, list)
	}
}

// TestRestoredCluster checks that a cluster which has a deleted volume again gets its files, never an empty directory.
func TestRestoredCluster(t *testing.T) {
	n := newNode(t, Options{})
	path := n.create(volumeapi.Request{Name: name}, 1)
	for what, use := range map[string]func() (string, error){
		"pod":         func() (string, error) { return n.locate(path) },
		"provisioner": func() (string, error) { return n.ensure(volumeapi.Request{Name: name}) },
	} {
		must(t, n.delete(path))
		if got, err := use(); got != path || !exists(path+"/photo") {
			t.Errorf("%s: %s, %v", what, got, err)
		}
	}
}

func TestSkipTrash(t *testing.T) {
	for what, keep := range map[string]time.Duration{"request": 0, "node": -1} {
		n := newNode(t, Options{KeepDeleted: keep})
		path := n.create(volumeapi.Request{Name: name}, 1)
		must(t, n.api.Delete(t.Context(), "box", volumeapi.Deletion{Path: path, SkipTrash: keep == 0}))
		if p := n.place(name); p.exists() || exists(p.removed()) || exists(p.recordFile()) {
			t.Errorf("%s: the volume is still there", what)
		}
	}
}

func TestExpiry(t *testing.T) {
	rewrite := func(n *node, change func(*entry)) {
		e := n.place(name).entry()
		change(&e)
		must(n.t, e.save())
	}
	for what, test := range map[string]struct {
		// stopped happens after three days, while the node is stopped. left is how long the volume stays after that.
		stopped func(*node)
		left    time.Duration
	}{
		"restart":             {func(*node) {}, 4 * day},
		"a year switched off": {func(*node) { time.Sleep(365 * day) }, 4 * day},
		"deleted in 1970":     {func(n *node) { rewrite(n, func(e *entry) { e.Deleted = time.Unix(60, 0) }) }, 4 * day},
		"deleted next year":   {func(n *node) { rewrite(n, func(e *entry) { e.Deleted = e.Deleted.Add(365 * day) }) }, 4 * day},
		"shared with a node":  {func(n *node) { rewrite(n, func(e *entry) { e.Clock -= 3 * day }) }, 4 * day},
		"stamp lost":          {func(n *node) { must(n.t, os.Remove(n.place(name).stampFile())) }, 7 * day},
		"stamp damaged":       {func(n *node) { must(n.t, os.WriteFile(n.place(name).stampFile(), nil, 0o600)) }, 7 * day},
		"clock damaged":       {func(n *node) { must(n.t, os.WriteFile(filepath.Join(n.dir, trashDir, clockFile), nil, 0o600)) }, 7 * day},
		"postponed":           {func(n *node) { must(n.t, n.Postpone(n.t.Context(), volumeapi.Target{Path: n.place(name).trashed()})) }, 7 * day},
		"trash turned off":    {func(n *node) { n.cfg.KeepDeleted = -1 }, 4 * day},
		"longer setting":      {func(n *node) { n.cfg.KeepDeleted = 8 * day }, 5 * day},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, Options{})
				must(t, n.delete(n.create(volumeapi.Request{Name: name}, 1)))
				pass(3 * day)
				n.stop()
				test.stopped(n)
				n.start()
				p := n.place(name)
				if pass(test.left - time.Second); !exists(p.trashed() + "/photo") {
					t.Fatal("erased too early")
				}
				if pass(time.Second); p.exists() || exists(p.removed()) {
					t.Error("not erased")
				}
			})
		})
	}
}

// TestPowerCut starts a node with what each step of a deletion can leave.
func TestPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, Options{})
		var moved, purged, undeleted place
		for i, p := range []*place{&moved, &purged, &undeleted} {
			*p = n.place(filepath.Base(n.create(volumeapi.Request{Name: nameOf("shop", i)}, 1)))
		}
		must(t, n.delete(undeleted.live()))
		pass(6 * day)
		n.stop()
		must(t, os.Rename(moved.live(), moved.trashed()))
		must(t, os.Rename(purged.live(), purged.removed()))
		must(t, os.Rename(undeleted.trashed(), undeleted.live()))
		n.start()
		must(t, n.delete(undeleted.live())) // its old stamp is still there
		pass(7*day - time.Second)
		if !exists(moved.trashed()) || !exists(undeleted.trashed()) || exists(purged.removed()) {
			t.Errorf("after a week: %+v", n.inventory())
		}
	})
}

func TestMinFree(t *testing.T) {
	var n *node
	// The disk is short of space while the trash has two volumes.
	n = newNode(t, Options{MinFree: func(size int64) int64 {
		if list, _ := directory(n.dir).list(trashDir, ""); len(list) > 1 {
			return size + 1
		}
		return 0
	}})
	n.stop()
	longAgo := time.Now().Add(-day)
	must(t, os.Chtimes(n.other, longAgo, longAgo))
	n.start()
	for _, number := range []int{3, 1, 2} {
		must(t, n.delete(n.create(volumeapi.Request{Name: nameOf("shop", number)}, 1)))
	}
	if left := n.inventory().Volumes; len(left) != 1 || filepath.Base(left[0].Path) != nameOf("shop", 2) || !slices.Contains(n.events, "TrashPurged") {
		t.Errorf("left: %+v, events: %q", left, n.events)
	}
}

// TestPostponed checks that a volume that the cluster has asked for gets its whole time, however full the disk is.
func TestPostponed(t *testing.T) {
	postpone := func(n *node, p place) { must(n.t, n.Postpone(n.t.Context(), volumeapi.Target{Path: p.trashed()})) }
	for what, test := range map[string]struct {
		do   func(*node, place)
		kept bool
	}{
		"just deleted":   {postpone, true},
		"restarted":      {func(n *node, p place) { postpone(n, p); n.stop(); n.start() }, true},
		"no stamp":       {func(n *node, p place) { must(n.t, os.Remove(p.stampFile())); postpone(n, p) }, true},
		"outdated stamp": {func(n *node, p place) { pass(6 * time.Hour); e := p.entry(); postpone(n, p); must(n.t, e.save()) }, true},
		"deleted again": {func(n *node, p place) {
			postpone(n, p)
			_, err := n.Undelete(n.t.Context(), volumeapi.Undeletion{Path: p.trashed()})
			must(n.t, err)
			must(n.t, n.delete(p.live()))
		}, false},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var minFree atomic.Int64
				n := newNode(t, Options{KeepDeleted: 7 * time.Hour, MinFree: func(int64) int64 { return minFree.Load() }})
				wanted, newer := n.place(nameOf("shop", 0)), n.place(nameOf("shop", 1))
				for _, p := range []place{wanted, newer} {
					pass(time.Second)
					must(t, n.delete(n.create(volumeapi.Request{Name: p.name}, 1)))
				}
				test.do(n, wanted)
				minFree.Store(math.MaxInt64)
				if pass(diskusage.FreeTimeout + spacePeriod); exists(newer.trashed()) {
					t.Error("the other volume was not erased early")
				}
				if pass(6 * time.Hour); exists(wanted.trashed()) != test.kept {
					t.Errorf("kept: %t, want %t", !test.kept, test.kept)
				}
				if pass(time.Hour); wanted.exists() {
					t.Error("it does not expire")
				}
			})
		})
	}
}

// TestMinFreeWithLateSpace has two directories on a disk that frees the blocks of deleted files late, as btrfs does. The
// oldest volume is enough.
func TestMinFreeWithLateSpace(t *testing.T) {
	for _, c := range []struct {
		name   string
		purged bool
	}{{"erased early", false}, {"purged", true}} {
		t.Run(c.name, func(t *testing.T) {
			n := newNode(t, Options{})
			var volumes []place
			for i, dir := range []string{n.other, n.dir, n.other, n.dir} {
				must(t, n.delete(n.create(volumeapi.Request{Name: nameOf("shop", i), Parent: dir}, 2<<20)))
				volumes = append(volumes, place{directory(dir), nameOf("shop", i)})
			}
			n.stop()
			n.stop = func() {}
			if c.purged {
				must(t, volumes[0].condemn(volumes[0].trashed()))
			}
			n.cfg.MinFree = func(int64) int64 { return 1 << 20 }
			var m *Manager
			restart := func() {
				m = New(n.cfg)
				t.Cleanup(m.Close)
				m.readSpace = func(directory) (space, error) { return space{size: 1 << 30}, nil }
			}
			wantErased := func(count int) {
				t.Helper()
				m.sweep(t.Context())
				for i, p := range volumes {
					if got, want := !exists(p.trashed()), i < count; got != want {
						t.Fatalf("volume %d is erased: %t, want %t", i, got, want)
					}
				}
			}
			restart()
			m.settled = time.Now()
			wantErased(1)
			wantErased(1)
			clear(m.forecasts) // the space has not come back in time
			wantErased(2)
			restart()
			wantErased(2)
			m.settled = time.Now()
			wantErased(3)
		})
	}
}

// TestMinFreeAsksOwnDisk has two directories that turn out to be on different disks, as after an unmount during a sweep.
func TestMinFreeAsksOwnDisk(t *testing.T) {
	n := newNode(t, Options{})
	onFull, onEmpty := n.place(nameOf("shop", 0)), place{directory(n.other), nameOf("shop", 1)}
	for _, p := range []place{onFull, onEmpty} {
		must(t, n.delete(n.create(volumeapi.Request{Name: p.name, Parent: string(p.dir)}, 1)))
	}
	n.stop()
	n.stop = func() {}
	n.cfg.MinFree = func(size int64) int64 { return size / 2 }
	m := New(n.cfg)
	t.Cleanup(m.Close)
	m.settled = time.Now()
	m.readSpace = func(dir directory) (space, error) {
		if dir == onFull.dir {
			return space{size: 1 << 30}, nil
		}
		return space{size: 1 << 30, free: 1 << 30}, nil
	}
	m.sweep(t.Context())
	if exists(onFull.trashed()) || !exists(onEmpty.trashed()) {
		t.Errorf("kept on the full disk: %t, on the empty one: %t", exists(onFull.trashed()), exists(onEmpty.trashed()))
	}
}

func TestFileSystems(t *testing.T) {
	root := directory(t.TempDir())
	loop, absent, sibling := directory(root.join("loop")), directory(root.join("absent")), directory(t.TempDir())
	must(t, os.Symlink("loop", string(loop)))
	got := fileSystems([]directory{loop, root, "/proc", absent, sibling})
	if want := []fileSystem{{loop}, {root, sibling}, {"/proc"}, {absent}}; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSettleTime(t *testing.T) {
	for age, want := range map[time.Duration]time.Duration{
		day: 0, time.Minute: diskusage.FreeTimeout - time.Minute, -day: diskusage.FreeTimeout, // the clock was set back
	} {
		synctest.Test(t, func(t *testing.T) {
			dir, changed := t.TempDir(), time.Now().Add(-age)
			must(t, os.Chtimes(dir, changed, changed))
			if got := time.Until(settleTime([]directory{directory(dir), directory(dir + "/missing")})); got != want {
				t.Errorf("changed %v ago: waits for %v, want %v", age, got, want)
			}
		})
	}
}

// TestBudget lets a tenant with a quota delete its claim again and again.
func TestBudget(t *testing.T) {
	n := newNode(t, Options{})
	const quota = 1 << 20
	spare := volumeapi.Request{Name: nameOf("shop", 4), Size: 1, Quota: quota}
	n.create(spare, 1)
	for i := range 2 {
		must(t, n.delete(n.create(volumeapi.Request{Name: nameOf("shop", i), Quota: quota}, quota)))
	}
	third := volumeapi.Request{Name: nameOf("shop", 2), Quota: quota}
	_, err := n.ensure(third)
	wantError(t, "the third volume", err, volumeapi.StatusTrashFull, "skiff volume purge --all --namespace shop")
	_, err = n.ensure(spare)
	must(t, err)
	spare.Size, spare.Exists, spare.Expand = quota, true, true
	_, err = n.ensure(spare)
	wantError(t, "an expansion", err, volumeapi.StatusTrashFull, "skiff volume purge --all --namespace shop")
	n.create(volumeapi.Request{Name: nameOf("other", 3), Quota: quota}, 1)
	i := n.inventory()
	if len(i.Volumes) != 4 || !slices.ContainsFunc(i.Problems, func(p volumeapi.Problem) bool {
		return strings.Contains(p.What, "namespace shop gets no new or larger")
	}) {
		t.Errorf("inventory: %+v", i)
	}
	must(t, n.api.Purge(t.Context(), "box", n.place(nameOf("shop", 0)).trashed()))
	n.create(third, 1)
	_, err = n.ensure(spare)
	must(t, err)
}

// TestVolumesWithoutClaims has a tenant make room in its quota while its volumes stay.
func TestVolumesWithoutClaims(t *testing.T) {
	n := newNode(t, Options{})
	const quota = 1 << 20
	request := func(namespace, class string, i int) volumeapi.Request {
		claim := &corev1.PersistentVolumeClaim{Namespace: namespace, Spec: corev1.PersistentVolumeClaimSpec{
			StorageClassName: &class, Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Mi")}},
		}}
		return volumeapi.Request{Name: nameOf(namespace, i), Size: quota, Quota: quota, Claim: claim}
	}
	retained := request("shop", "local", 0)
	retained.Volume = &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimRetain}}
	for _, r := range []volumeapi.Request{retained, request("other", "local", 1), request("shop", "large", 2), request("shop", "local", 3), request("shop", "local", 4)} {
		n.create(r, 1)
	}
	_, err := n.ensure(request("shop", "local", 5))
	wantError(t, "the third volume", err, volumeapi.StatusTrashFull, "it has 2.0 MiB there in other volumes")
}

func TestDiskPressure(t *testing.T) {
	n := newNode(t, Options{})
	n.stop()
	n.cfg.DiskPressure = func() bool { return true }
	n.start()
	path := n.create(volumeapi.Request{Name: name}, 2<<20)
	if problems := n.inventory().Problems; len(problems) > 0 {
		t.Errorf("with an empty trash: %+v", problems)
	}
	must(t, n.delete(path))
	if problems := n.inventory().Problems; len(problems) != 1 || !strings.HasSuffix(problems[0].What, "its trash uses 2.0 MiB") {
		t.Errorf("with a volume in the trash: %+v", problems)
	}
}

func TestExcess(t *testing.T) {
	disk := space{size: 1000, free: 100, inodes: 1000, freeInodes: 100}
	for what, test := range map[string]struct {
		share share
		quota int64
		want  bool
	}{
		"one large volume":          {share{volumes: 1, bytes: 800, mostBytes: 800}, 10, false},
		"a large and a small one":   {share{volumes: 2, bytes: 850, mostBytes: 800}, 0, false},
		"half of the free space":    {share{volumes: 3, bytes: 81, mostBytes: 30}, 0, true},
		"half of the free inodes":   {share{volumes: 3, inodes: 81, mostInodes: 30}, 0, true},
		"within the quota":          {share{volumes: 5, bytes: 10, mostBytes: 2}, 10, false},
		"beyond the quota":          {share{volumes: 5, bytes: 11, mostBytes: 3}, 10, true},
		"too many, which are empty": {share{volumes: maxTrashed}, 0, true},
	} {
		if got := test.share.excess(disk, test.quota); (got != "") != test.want {
			t.Errorf("%s: %q", what, got)
		}
	}
}
