package process

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOfSystem(t *testing.T) {
	for status, want := range map[string]bool{
		"Name:\trunsvdir\nUid:\t0\t0\t0\t0\nNSpid:\t12\n":           true,
		"Name:\trunsvdir\nUid:\t0\t0\t0\t0\n":                       true, // a kernel without PID namespaces
		"Name:\tNSpid:\nUid:\t1000\t1000\t1000\t1000\nNSpid:\t12\n": false,
		"Name:\tkubelet\nUid:\t1000\t0\t0\t0\nNSpid:\t12\n":         false, // a link to passwd
		"Name:\tkubelet\nUid:\t0\t0\t0\t0\nNSpid:\t12\t1\n":         false,
		"": false,
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "status"), []byte(status), 0o644); err != nil {
			t.Fatal(err)
		}
		if got := OfSystem(dir); got != want {
			t.Errorf("%q: %v", status, got)
		}
	}
	if OfSystem(filepath.Join(t.TempDir(), "1")) {
		t.Error("a process that has exited counts")
	}
}
