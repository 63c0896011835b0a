package memory

import (
	"testing"
	"testing/fstest"
)

func TestLowestLimit(t *testing.T) {
	const machine = 1000
	for _, tt := range []struct {
		name, memberships string
		files             map[string]string
		want              int64
	}{
		{"no cgroups", "", nil, machine},
		{"v2 without a limit", "0::/a/b\n", map[string]string{"a/b/memory.max": "max\n"}, machine},
		{"v2, of an ancestor", "0::/a/b\n", map[string]string{"a/b/memory.max": "900\n", "a/memory.max": "300\n"}, 300},
		{"v2, in a container", "0::/\n", map[string]string{"memory.max": "200\n"}, 200},
		{"v1", "5:cpu,cpuacct:/c\n4:memory:/a\n0::/\n", map[string]string{"memory/a/memory.limit_in_bytes": "400\n", "memory/c/memory.limit_in_bytes": "1\n"}, 400},
		{"v1 without a limit", "4:memory:/\n", map[string]string{"memory/memory.limit_in_bytes": "9223372036854771712\n"}, machine},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(tt.memberships)}}
		for name, text := range tt.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := lowestLimit(root, machine); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestScale(t *testing.T) {
	for total, want := range map[int64]int{90 << 20: 1 << 20, 512 << 20: 4 << 20, 64 << 30: 16 << 20} {
		if got := scale(16<<20, total); got != want {
			t.Errorf("%d MiB: got %d, want %d", total>>20, got, want)
		}
	}
}
