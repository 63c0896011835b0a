package cgroup

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestProtect(t *testing.T) {
	cgroups := []string{"system.slice", "system.slice/skiff.service", "skiff-node", "user.slice", "vip", "vip/skiff"}
	const before = "0 0 0 0 max 0"
	for own, want := range map[string]string{
		"/system.slice/skiff.service": "1048576 1048576 0 0 max 0",
		"/":                           "0 0 1048576 0 max 0",
		"/vip/skiff":                  "0 0 0 0 max 1048576",
		"/user.slice":                 before,
	} {
		m := &Manager{root: t.TempDir(), unified: true}
		for i, value := range strings.Fields(before) {
			createFile(t, filepath.Join(m.root, cgroups[i], "memory.min"), value)
		}
		expect := func(err error, want string) {
			var values []string
			for _, cg := range cgroups {
				values = append(values, string(ReadFile(filepath.Join(m.root, cg, "memory.min"))))
			}
			if got := strings.Join(values, " "); err != nil || got != want {
				t.Errorf("%s: got %s (%v), want %s", own, got, err, want)
			}
		}
		p, err := m.protect(1<<20+1, own, "/skiff-node")
		expect(err, before)
		expect(p.Apply(), want)
		expect(p.Undo(), before)
	}
}

func TestUsageWithoutMemoryController(t *testing.T) {
	m := &Manager{root: t.TempDir(), unified: true, missing: []string{"memory"}}
	createFile(t, m.root+"/pod/container/cgroup.procs", strconv.Itoa(os.Getpid())+"\n")
	read := m.Reader()
	defer read.Close()
	if u, err := read.Basic("/pod"); err != nil || u.Memory.WorkingSet() < 1<<20 {
		t.Errorf("got %+v, %v", u, err)
	}
}

func createFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
