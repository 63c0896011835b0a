package memory

import (
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// Total returns the memory that this process can have, in bytes: the machine's, or the limit of its
// cgroup if that is lower, as in a container or with systemd's MemoryMax. Budgets are shares of it.
// It is read once.
func Total() int64 { return total() }

// Scale returns the size of a cache, a history or a queue on this box: full from 2 GiB on, and proportionally less down to
// a sixteenth, at 128 MiB.
func Scale(full int) int { return scale(full, Total()) }

func scale(full int, total int64) int {
	return int(int64(full) * min(max(total>>20, 128), 2048) / 2048)
}

var total = sync.OnceValue(func() int64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // only fails for a bad pointer
	return lowestLimit(os.DirFS("/"), int64(uint64(info.Totalram)*uint64(info.Unit)))
})

// lowestLimit returns the lowest of limit and the limits of the process's cgroup and its ancestors,
// in either version of cgroups. Files that are missing or say "max" set no limit.
func lowestLimit(root fs.FS, limit int64) int64 {
	memberships, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(memberships)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, cgroup, _ := strings.Cut(line, ":")
		file, ok := map[string]string{"": "memory.max", "memory": "memory.limit_in_bytes"}[controllers]
		if !ok {
			continue
		}
		for dir := path.Join("/", cgroup); ; dir = path.Dir(dir) {
			text, _ := fs.ReadFile(root, path.Join("sys/fs/cgroup", controllers, dir, file))
			if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
				limit = min(limit, n)
			}
			if dir == "/" {
				break
			}
		}
	}
	return limit
}
