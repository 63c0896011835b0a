package mounts

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"
)

// fakeBox is a directory that stands for a box. In all texts, @ is its path.
type fakeBox struct {
	t      *testing.T
	root   string
	mounts []*mountinfo.Info
}

func newFakeBox(t *testing.T) *fakeBox {
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	f := &fakeBox{t: t, root: root, mounts: []*mountinfo.Info{{ID: 1, Root: "/", Mountpoint: "/"}}}
	for _, dir := range []string{"etc/systemd/system", "mnt/ssd/old", "data"} {
		f.must(os.MkdirAll(filepath.Join(root, dir), 0o700))
	}
	for link, target := range map[string]string{"link": "mnt/ssd/old", "media": "@/mnt", "dangling": "@/usb/skiff", "loop": "loop"} {
		f.must(os.Symlink(f.expand(target), filepath.Join(root, link)))
	}
	return f
}

func (f *fakeBox) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fakeBox) expand(s string) string { return strings.ReplaceAll(s, "@", f.root) }

func (f *fakeBox) box() box {
	return newBox(f.expand("@/etc"), func() ([]*mountinfo.Info, error) { return f.mounts, nil })
}

func (f *fakeBox) want(path, want string) {
	f.t.Helper()
	err := f.box().check(f.expand(path))
	if want == "" && err != nil || want != "" && (!errors.As(err, new(*MissingError)) || !strings.Contains(err.Error(), f.expand(want))) {
		f.t.Errorf("%s: %v, want %q", path, err, want)
	}
}

func TestCheckPresent(t *testing.T) {
	const ssd, missing = "UUID=1 @/mnt/ssd/ ext4 nofail 0 2\n", "is not mounted at @/mnt/ssd: mount it or, if it is gone for good, remove it from @/etc/fstab"
	for name, tc := range map[string]struct{ fstab, unit, mounted, path, want string }{
		"no fstab":                     {path: "@/mnt/ssd/skiff"},
		"mounted":                      {fstab: ssd, mounted: "@/mnt/ssd ext4", path: "@/mnt/ssd/skiff"},
		"the mount point":              {fstab: ssd, path: "@/mnt/ssd", want: missing},
		"below it":                     {fstab: ssd, path: "@/mnt/ssd/a/b", want: missing},
		"beside it":                    {fstab: ssd, path: "@/mnt/ssd2"},
		"above it":                     {fstab: ssd, path: "@/mnt"},
		"behind a link":                {fstab: ssd, path: "@/link/a", want: missing},
		"declared through a link":      {fstab: "a @/media/ssd ext4", path: "@/mnt/ssd/a", want: missing},
		"mounted through a link":       {fstab: "a @/media/ssd ext4", mounted: "@/mnt/ssd ext4", path: "@/media/ssd/a"},
		"a dangling link":              {path: "@/dangling/a", want: "@/dangling is a link to @/usb/skiff, which does not exist"},
		"a loop of links":              {path: "@/loop/a"},
		"noauto":                       {fstab: "a @/mnt/ssd ext4 noauto", path: "@/mnt/ssd", want: missing},
		"an automount that fails":      {fstab: ssd, mounted: "@/mnt/ssd autofs", path: "@/mnt/ssd/a", want: missing},
		"comments, swap and memory":    {fstab: "#" + ssd + "\n@/data none swap sw\na / ext4\ntmpfs @/mnt tmpfs\nb", path: "@/mnt/ssd"},
		"a space":                      {fstab: `a @/my\040disk ext4`, path: "@/my disk/a", want: "not mounted at @/my disk:"},
		"a missing bind mount":         {fstab: "@/mnt/ssd/old @/data none bind", path: "@/data/a", want: "not mounted at @/data:"},
		"a bind mount of missing disk": {fstab: ssd + "@/mnt/ssd/old @/data none ro,bind", mounted: "@/data ext4", path: "@/data/a", want: missing},
		"a bind mount of itself":       {fstab: "@/data @/data none bind", mounted: "@/data ext4", path: "@/data/a"},
		"a unit":                       {unit: "[Mount]\nWhat=/dev/sda\nWhere = @/mnt/ssd\n", path: "@/mnt/ssd/a", want: "remove @/etc/systemd/system/a.mount"},
	} {
		t.Run(strings.ReplaceAll(name, ",", ""), func(t *testing.T) {
			f := newFakeBox(t)
			for file, text := range map[string]string{"@/etc/fstab": tc.fstab, "@/etc/systemd/system/a.mount": tc.unit} {
				if text != "" {
					f.must(os.WriteFile(f.expand(file), []byte(f.expand(text)), 0o600))
				}
			}
			if point, kind, ok := strings.Cut(f.expand(tc.mounted), " "); ok {
				f.mounts = append(f.mounts, &mountinfo.Info{Mountpoint: point, FSType: kind})
			}
			f.want(tc.path, tc.want)
		})
	}
}

func TestRemember(t *testing.T) {
	f := newFakeBox(t)
	f.mounts = append(f.mounts,
		&mountinfo.Info{ID: 2, Parent: 1, Major: 8, Root: "/", Mountpoint: f.expand("@/mnt/ssd")},
		&mountinfo.Info{ID: 3, Parent: 1, Root: f.expand("@/data"), Mountpoint: f.expand("@/data")})
	f.must(f.box().remember([]string{f.expand("@/link/a"), f.expand("@/data")}))
	f.want("@/link/a", "")

	f.mounts = f.mounts[:1]
	f.want("@/link/a", "is not mounted at @/mnt/ssd: mount it or, if it is gone for good, remove @/mnt/.ssd.skiff-disk")
	f.want("@/data", "") // it was only mounted on itself

	f.must(Forget(f.expand("@/link/a")))
	f.want("@/link/a", "")
}
