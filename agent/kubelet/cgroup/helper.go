package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Helper is a cgroup that limits the memory of processes of Skiff that are not in pods. It is directly below the root, like
// that of the pods, so it does not end with Skiff's service.
type Helper struct {
	// Root is that of Config. Name is the path from the root of the hierarchy.
	Root, Name string
}

func (h Helper) manager() (*Manager, error) {
	return New(Config{Root: h.Root}, slog.New(slog.DiscardHandler)) // the kubelet reports what is missing
}

// Add creates the cgroup, sets its limit in bytes, and moves a process into it.
func (h Helper) Add(pid int, memory int64) error {
	m, err := h.manager()
	if err != nil {
		return err
	}
	dir, limit := m.Dir("memory", h.Name), "memory.limit_in_bytes"
	if dir == "" {
		return errors.New("cgroup: the memory controller is missing")
	}
	if m.unified {
		if err := m.leaveRoot(); err != nil {
			return err
		}
		m.enableControllers(m.root)
		limit = "memory.max"
	}
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("cgroup: %w", err)
	}
	if err := write(dir, "cgroup.procs", strconv.Itoa(pid)); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, limit)); err != nil {
		return errors.New("cgroup: the memory controller is missing")
	}
	return write(dir, limit, strconv.FormatInt(memory, 10))
}

// OOMKills returns how many of its processes the kernel has killed for lack of memory, 0 if that is unknown.
func (h Helper) OOMKills() (kills uint64) {
	m, err := h.manager()
	if err != nil || m.Dir("memory", h.Name) == "" {
		return 0
	}
	file := "memory.oom_control"
	if m.unified {
		file = "memory.events"
	}
	text, _ := os.ReadFile(filepath.Join(m.Dir("memory", h.Name), file))
	for line := range strings.Lines(string(text)) {
		if n, ok := strings.CutPrefix(line, "oom_kill "); ok {
			kills, _ = strconv.ParseUint(strings.TrimSpace(n), 10, 64)
		}
	}
	return kills
}

// Remove kills the processes of the cgroup, and removes it if it exists.
func (h Helper) Remove() error {
	m, err := h.manager()
	if err != nil || m.Dir("memory", h.Name) == "" {
		return nil // it cannot exist
	}
	return removeTree(m.Dir("memory", h.Name))
}
