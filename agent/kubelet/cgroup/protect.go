package cgroup

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
)

// Protection keeps the kernel from reclaiming the memory of this process, which is mostly its code, for others.
// It is not safe for concurrent use.
type Protection struct {
	bytes uint64
	// before has the values of memory.min that the process's cgroup and its ancestors had, by directory.
	before map[string]uint64
}

// Protect prepares the protection of an amount of memory in bytes, which Apply puts into effect. That needs cgroup v2, and
// a cgroup that is Skiff's own: that of its service, or fallback if the process is in the root. A login session is left alone.
func (m *Manager) Protect(amount int64, fallback string) (*Protection, error) {
	_, own, _ := bytes.Cut(ReadFile("/proc/self/cgroup"), []byte("0::"))
	return m.protect(amount, strings.TrimSpace(string(own)), fallback)
}

func (m *Manager) protect(amount int64, own, fallback string) (*Protection, error) {
	p := &Protection{bytes: uint64(amount) &^ (1<<20 - 1), before: map[string]uint64{}}
	if !m.unified || !m.LimitsMemory() || p.bytes == 0 {
		return p, nil
	}
	if own == "/" && fallback != "" {
		own = fallback
		dir := filepath.Join(m.root, own)
		if err := errors.Join(os.MkdirAll(dir, 0o755), write(dir, "cgroup.procs", strconv.Itoa(os.Getpid()))); err != nil {
			return p, fmt.Errorf("move to the cgroup %s: %w", own, err)
		}
	}
	if !strings.Contains(own, "skiff") {
		return p, nil
	}
	// A cgroup has no more protection than its parent.
	for cg := path.Join("/", own); cg != "/"; cg = path.Dir(cg) {
		dir := filepath.Join(m.root, cg)
		p.before[dir] = protected(dir)
	}
	return p, nil
}

// protected returns a cgroup's memory.min.
func protected(dir string) uint64 {
	text := bytes.TrimSpace(ReadFile(dir + "/memory.min"))
	if string(text) == "max" {
		return unlimited
	}
	return number(text)
}

// Apply raises memory.min where it is lower. It has to be repeated, because systemd resets it when it reloads its units.
func (p *Protection) Apply() (err error) {
	for dir := range p.before {
		if protected(dir) < p.bytes {
			err = errors.Join(err, write(dir, "memory.min", strconv.FormatUint(p.bytes, 10)))
		}
	}
	return err
}

// Undo restores the values that Apply has raised.
func (p *Protection) Undo() (err error) {
	for dir, before := range p.before {
		if protected(dir) == p.bytes {
			err = errors.Join(err, write(dir, "memory.min", strconv.FormatUint(before, 10)))
		}
	}
	return err
}
