package cgroup

import (
	"os"
	"path/filepath"
	"testing"
)

func TestHelper(t *testing.T) {
	for _, tt := range []struct {
		name  string
		files map[string]string
		// limit is the file that gets the limit, "" if there is none.
		limit string
	}{
		{"v2", map[string]string{"cgroup.controllers": "memory", "h/cgroup.procs": "", "h/memory.max": "max", "h/memory.events": "oom 5\noom_kill 2\n"}, "h/memory.max"},
		{"v1", map[string]string{
			"memory/cgroup.procs": "", "memory/h/cgroup.procs": "", "memory/h/memory.limit_in_bytes": "", "memory/h/memory.oom_control": "oom_kill_disable 0\noom_kill 2\n",
		}, "memory/h/memory.limit_in_bytes"},
		{"v2 without the controller", map[string]string{"cgroup.controllers": "cpu", "h/cgroup.procs": ""}, ""},
		{"v1 without the controller", map[string]string{"cpu/cgroup.procs": ""}, ""},
	} {
		h := Helper{Root: t.TempDir(), Name: "/h"}
		writeFiles(t, h.Root, tt.files)
		if err := h.Add(42, 1000); (err == nil) != (tt.limit != "") {
			t.Errorf("%s: %v", tt.name, err)
		}
		if tt.limit == "" {
			continue
		}
		limit, _ := os.ReadFile(filepath.Join(h.Root, tt.limit))
		procs, _ := os.ReadFile(filepath.Join(h.Root, filepath.Dir(tt.limit), "cgroup.procs"))
		if string(limit) != "1000" || string(procs) != "42" || h.OOMKills() != 2 {
			t.Errorf("%s: the limit is %q for %q, with %d kills", tt.name, limit, procs, h.OOMKills())
		}
	}
}
