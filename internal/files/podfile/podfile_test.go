package podfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestRead(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	link := func(target, name string) {
		t.Helper()
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	write("file", "1234")
	link("file", "link")
	link("/etc/passwd", "escape")
	link("../"+filepath.Base(dir)+"/file", "around")
	link("/dev/zero", "device")
	// Opening a FIFO blocks until there is a writer.
	if err := unix.Mkfifo(filepath.Join(dir, "pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	old := func(dir, name string, _ int64) ([]byte, error) {
		fd, err := LocateSlowly(dir, name)
		if err != nil {
			return nil, err
		}
		f, err := reopen(fd, name, false)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		return []byte("1234"), nil
	}
	for how, read := range map[string]func(dir, name string, limit int64) ([]byte, error){"new": Read, "old": old} {
		for name, good := range map[string]bool{"file": true, "link": true, "escape": false, "around": false, "device": false, "pipe": false, ".": false, "none": false} {
			data, err := read(dir, name, 4)
			if good != (err == nil) || good && string(data) != "1234" {
				t.Errorf("%s, %s: %q, %v", how, name, data, err)
			}
			if (name == "none") != errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s, %s: %v", how, name, err)
			}
		}
	}
	if _, err := Read(dir, "file", 3); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a file that is too large: %v", err)
	}
	for name, want := range map[string]string{"file": "12", "pipe": "", "device": ""} {
		if data, err := Head(filepath.Join(dir, name), 2); string(data) != want || (want == "") != (err != nil) {
			t.Errorf("the head of %s: %q, %v", name, data, err)
		}
	}
	if err := os.Truncate(filepath.Join(dir, "file"), 1<<40); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(dir, "file", 3); err == nil || !strings.Contains(err.Error(), "over 3 bytes") {
		t.Errorf("a huge file: %v", err)
	}
}
