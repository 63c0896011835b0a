package move

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/internal/migrate/objects"
)

func TestPlace(t *testing.T) {
	const storage = k3sDir + "/storage"
	linkTo := func(name, target string) func(*fakeBox) {
		return func(b *fakeBox) {
			b.must(os.Rename(b.path(name), b.path(target)))
			b.must(os.Symlink(b.path(target), b.path(name)))
		}
	}
	for name, c := range map[string]struct {
		mounts  []string
		prepare func(*fakeBox)
		// shop and orphan are the directories that get that volume, and a directory without a PersistentVolume.
		shop, orphan, dirs, inReach string
	}{
		"one disk":                 {shop: "var/lib/skiff/volumes", orphan: "var/lib/skiff/volumes/from-k3s/storage", dirs: "mnt/ssd"},
		"k3s on another disk":      {mounts: []string{"var/lib/rancher"}, shop: "var/lib/rancher/skiff-volumes", orphan: "var/lib/rancher/skiff-volumes/from-k3s/storage", dirs: "var/lib/rancher/skiff-volumes mnt/ssd"},
		"skiff on another disk":    {mounts: []string{"var/lib/skiff"}, shop: "var/lib/rancher/skiff-volumes", orphan: "var/lib/rancher/skiff-volumes/from-k3s/storage", dirs: "var/lib/rancher/skiff-volumes mnt/ssd"},
		"k3s is a mount point":     {mounts: []string{k3sDir}, shop: k3sDir + "/.skiff", orphan: k3sDir + "/.skiff/from-k3s/storage", dirs: k3sDir + "/.skiff mnt/ssd", inReach: k3sDir + "/.skiff"},
		"storage is a mount point": {mounts: []string{storage}, shop: storage + "/.skiff", orphan: storage + "/.skiff/from-k3s/storage", dirs: storage + "/.skiff mnt/ssd", inReach: storage + "/.skiff"},
		"storage is a link":        {mounts: []string{"mnt"}, prepare: linkTo(storage, "mnt/storage"), shop: "mnt/storage", dirs: "mnt/storage mnt/ssd"},
		"k3s is a link":            {mounts: []string{"mnt"}, prepare: linkTo(k3sDir, "mnt/k3s"), shop: "mnt/skiff-volumes", orphan: "mnt/skiff-volumes/from-k3s/storage", dirs: "mnt/skiff-volumes mnt/ssd"},
		"k3s shares a directory":   {mounts: []string{"mnt"}, prepare: linkTo(k3sDir, "mnt/data"), shop: "mnt/skiff-volumes", orphan: "mnt/skiff-volumes/from-k3s/storage", dirs: "mnt/skiff-volumes mnt/ssd"},
		"volume is a mount point":  {mounts: []string{shopAtK3s}, shop: storage, orphan: "var/lib/skiff/volumes/from-k3s/storage", dirs: "mnt/ssd", inReach: shopAtK3s},
	} {
		t.Run(name, func(t *testing.T) {
			b := newFakeBox(t)
			if c.prepare != nil {
				c.prepare(b)
			}
			p, err := b.place(b.layout(c.mounts...))
			b.must(err)
			to := map[string]string{}
			for _, m := range p.Moves {
				to[strings.TrimPrefix(m.From, b.root+"/")] = filepath.Dir(m.To)
			}
			if _, moves := to[k3sDir+"/by-hand"]; moves == (name == "k3s shares a directory") {
				t.Errorf("the user's directory moves: %t", moves)
			}
			got := strings.ReplaceAll(fmt.Sprint(to[shopAtK3s], "; ", to[storage+"/orphan"], "; ", to[blogStays], "; ", p.VolumeDirs, p.InReach), b.root+"/", "")
			if want := fmt.Sprintf("%s; %s; mnt/ssd; [%s] [%s]", c.shop, c.orphan, c.dirs, c.inReach); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		})
	}
}

// TestPlaceOnFurtherBox has paths that the first server has chosen without knowing this box's disks.
func TestPlaceOnFurtherBox(t *testing.T) {
	b := newFakeBox(t)
	v := objects.Volume{Name: uid1, Node: "two", Path: b.path(shopAtK3s), Namespace: "shop", Claim: "data"}
	if v.NewPath = b.layout(k3sDir).VolumePath("one")(v); v.NewPath != b.path(shopMoved) {
		t.Errorf("the first server chooses %s", v.NewPath)
	}
	p, err := b.layout("var/lib/rancher").Place([]objects.Volume{v})
	if b.must(err); p.Moves[0].To != b.path("var/lib/rancher/skiff-volumes/"+filepath.Base(shopMoved)) {
		t.Errorf("it goes to %s", p.Moves[0].To)
	}
	if _, err := b.layout(shopAtK3s).Place([]objects.Volume{v}); err == nil || !strings.Contains(err.Error(), "cannot be moved") {
		t.Errorf("a mount point: %v", err)
	}
	b.write(shopMoved+"/file", "")
	if _, err := b.layout().Place([]objects.Volume{v}); err == nil || !strings.Contains(err.Error(), "in the way") {
		t.Errorf("a directory at its new path: %v", err)
	}
}
