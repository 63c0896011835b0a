package host

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
)

// memoryCgroup returns the cgroup that limits the memory of the host's server or agent, and the
// files for the limits of memory and of swap.
func (p *place) memoryCgroup() (dir, memory, swap string) {
	if _, err := os.Stat("/sys/fs/cgroup/memory/memory.limit_in_bytes"); err == nil {
		return filepath.Join("/sys/fs/cgroup/memory", p.name), "memory.limit_in_bytes", "memory.swappiness"
	}
	return filepath.Join("/sys/fs/cgroup", p.name), "memory.max", "memory.swap.max"
}

// limitMemory creates the cgroup.
func (p *place) limitMemory(bytes int64) error {
	dir, memory, swap := p.memoryCgroup()
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	_ = os.WriteFile(filepath.Join(dir, swap), []byte("0"), 0) // the kernel may have no swap
	return os.WriteFile(filepath.Join(dir, memory), []byte(strconv.FormatInt(bytes, 10)), 0)
}

// confined returns a command line that runs another one in the cgroup, if the host has one.
func (p *place) confined(line []string) []string {
	dir, _, _ := p.memoryCgroup()
	if _, err := os.Stat(dir); err != nil {
		return line
	}
	return append([]string{"sh", "-c", `echo $$ >"$0"/cgroup.procs && exec "$@"`, dir}, line...)
}

func (p *place) removeMemoryCgroup() error {
	dir, _, _ := p.memoryCgroup()
	if err := os.Remove(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
