package restorer

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/internal/restic"
)

// TestReplacedEntries takes each step that comes after another one, when a container has replaced the entry in between.
func TestReplacedEntries(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	root, err := os.Open(dir)
	err = errors.Join(err, os.WriteFile(outside+"/secret", nil, 0o600), unix.Mkfifo(dir+"/special", 0o600),
		os.Symlink(outside, dir+"/directory"), os.Symlink(outside+"/secret", dir+"/file"))
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	r := &restorer{root: root, links: map[[2]uint64]*hardLink{{}: {"directory/secret", 1}}, Progress: func(_, _ int64) error { return nil }}
	n := &restic.Node{Type: restic.File, Mode: 0o777, Links: 2, UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}
	if err := r.setMetadata(place{dir: root, name: "file"}, n); !errors.Is(err, errReplaced) {
		t.Errorf("setting the mode of a link: %v", err)
	}
	if err := r.linkedFile(t.Context(), place{dir: root, name: "second", vacant: true}, n, false); !errors.Is(err, unix.ENOTDIR) {
		t.Errorf("a hard link through a symbolic one: %v", err)
	}
	if _, err := (place{dir: root, name: "special"}).openRegular(unix.O_RDWR); !errors.Is(err, errReplaced) {
		t.Errorf("opening a special file: %v", err)
	}
	var st unix.Stat_t
	if err := unix.Stat(outside+"/secret", &st); err != nil || st.Mode&0o7777 != 0o600 || st.Nlink != 1 {
		t.Errorf("the file outside has the mode %o and %d names: %v", st.Mode, st.Nlink, err)
	}
}
