package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
)

// Replacement replaces what a box knows of its cluster (ClusterState), and nothing of its node:
// volumes, images and containers stay. What it replaces is moved to a directory in ReplacedDir.
//
//	NewReplacement ─ files are written to Staged ─ Commit: write the plan ─ move out ─ move in ─ Close
//	└─ after a power cut, the next start discards them ─┘└─ the next start carries the plan out ─┘
//
// Until Commit, a server or an agent may use the data directory.
type Replacement struct {
	dir string
	// lock is ReplacingDir, which is locked against other commands and against Settle.
	lock *os.File
}

// The names in ReplacingDir.
const stagedName, planName, intentName = "new", "plan.json", "intent.json"

// plan lists the renames of a replacement. All paths are relative to the data directory.
type plan struct {
	// Out are moved to the directory Aside, and then In from the staged files to the data directory.
	Aside   string
	Out, In []string
}

func replacing(dir string, elem ...string) string {
	return filepath.Join(append([]string{dir, ReplacingDir}, elem...)...)
}

// NewReplacement begins a replacement in a data directory that has a marker.
func NewReplacement(dir string) (*Replacement, error) {
	if err := checkMovable(dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(replacing(dir), 0o700); err != nil {
		return nil, err
	}
	lock, err := lockReplacing(dir)
	if err != nil {
		return nil, err
	}
	r := &Replacement{dir, lock}
	if exists(replacing(dir, planName)) {
		err = errors.New("an interrupted restore or rejoin is not finished yet, try again")
	} else if err = os.RemoveAll(r.Staged()); err == nil {
		err = os.Mkdir(r.Staged(), 0o700)
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// checkMovable returns an error for what a rename cannot move: a plan must not get stuck halfway.
func checkMovable(dir string) error {
	for _, name := range append([]string{ReplacedDir, AgentDir}, ClusterState...) {
		path := filepath.Join(dir, name)
		if name == ReplacedDir || name == AgentDir {
			if s, err := os.Lstat(path); err == nil && !s.IsDir() {
				return fmt.Errorf("%s must be a directory on the disk of %s: move it there", path, dir)
			}
		}
		if mounted, err := mountinfo.Mounted(path); err == nil && mounted {
			return fmt.Errorf("%s is a mount point, and cannot be moved: copy its content to the disk of %s, and unmount it", path, dir)
		}
	}
	return nil
}

var errReplacing = errors.New("another restore or rejoin is in progress, wait for it to finish")

func lockReplacing(dir string) (*os.File, error) {
	f, err := os.Open(replacing(dir))
	if err != nil {
		return nil, err
	}
	if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		err = errReplacing
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Staged returns the directory for the new files. It has the layout of a data directory. The files
// must be synced.
func (r *Replacement) Staged() string { return replacing(r.dir, stagedName) }

// Intend saves v as JSON before the cluster is changed in a way that discarding the staged files does
// not undo. If the replacement is interrupted before Commit, Intent returns v.
func (r *Replacement) Intend(v any) error {
	return errors.Join(atomicfile.WriteJSON(replacing(r.dir, intentName), v), atomicfile.SyncDir(r.dir))
}

// Intent reads what Intend has saved into v, and reports whether there is any. Settle and Open discard it.
func Intent(dir string, v any) bool {
	b, err := os.ReadFile(replacing(dir, intentName))
	return err == nil && !exists(replacing(dir, planName)) && json.Unmarshal(b, v) == nil
}

// Commit replaces the state of d, the data directory, with the staged files, and changes its marker.
// It returns the directory that has the former state, "" if there was none.
func (r *Replacement) Commit(d *Dir, change func(*Marker)) (aside string, err error) {
	m := d.Marker()
	// The new state has other ranges, and its store gets an identity at the first start.
	m.Store, m.ClusterCIDRs, m.ServiceCIDRs, m.Witness = "", nil, nil, false
	change(&m)
	p, err := r.writePlan(&m)
	if err != nil {
		return "", err
	}
	if err := p.run(r.dir); err != nil {
		return "", err
	}
	d.marker = m
	if len(p.Out) == 0 {
		return "", nil
	}
	return filepath.Join(r.dir, p.Aside), nil
}

// writePlan commits to the replacement, after which the directory has the marker m.
func (r *Replacement) writePlan(m *Marker) (*plan, error) {
	p := &plan{Aside: filepath.Join(ReplacedDir, time.Now().UTC().Format(ReplacedName))}
	for first, n := p.Aside, 2; exists(filepath.Join(r.dir, p.Aside)); n++ {
		p.Aside = fmt.Sprintf("%s-%d", first, n)
	}
	for _, name := range ClusterState {
		if exists(filepath.Join(r.dir, name)) {
			p.Out = append(p.Out, name)
		}
		if exists(filepath.Join(r.Staged(), name)) {
			p.In = append(p.In, name)
		}
	}
	marker, err := m.encode()
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(p)
	if err == nil {
		err = errors.Join(atomicfile.WriteSync(markerFile(r.Staged()), marker, 0o600), atomicfile.SyncDir(replacing(r.dir)), atomicfile.SyncDir(r.dir))
	}
	if err == nil {
		err = atomicfile.WriteSync(replacing(r.dir, planName), text, 0o600)
	}
	return p, err
}

// Close discards the staged files, unless a plan needs them.
func (r *Replacement) Close() error {
	var err error
	if !exists(replacing(r.dir, planName)) {
		err = os.RemoveAll(replacing(r.dir))
	}
	return errors.Join(err, r.lock.Close())
}

// run carries the plan out, or the part of it that is left.
func (p *plan) run(dir string) error {
	for _, step := range p.steps(dir) {
		if err := step(); err != nil {
			return fmt.Errorf("replace the cluster's state in %s: %w; correct that, and the next start finishes it", dir, err)
		}
	}
	return nil
}

// steps returns the steps of the plan. All of them can be repeated from the first one, wherever they
// were interrupted.
func (p *plan) steps(dir string) (steps []func() error) {
	aside, staged := filepath.Join(dir, p.Aside), replacing(dir, stagedName)
	if len(p.Out) > 0 {
		steps = append(steps, func() error { return copyMarker(dir, aside) })
	}
	for _, name := range p.Out {
		steps = append(steps, func() error {
			if exists(filepath.Join(aside, name)) {
				return nil // the data directory may have the new one already
			}
			return move(dir, aside, name)
		})
	}
	for _, name := range append(slices.Clone(p.In), markerName) {
		steps = append(steps, func() error { return move(staged, dir, name) })
	}
	remove := func(name string) func() error {
		return func() error {
			return errors.Join(os.RemoveAll(replacing(dir, name)), atomicfile.SyncDir(replacing(dir)))
		}
	}
	return append(steps, remove(intentName), remove(planName))
}

// copyMarker copies the marker, because a data directory must never be without one.
func copyMarker(dir, aside string) error {
	if exists(markerFile(aside)) {
		return nil
	}
	b, err := os.ReadFile(markerFile(dir))
	if err == nil {
		err = os.MkdirAll(aside, 0o700)
	}
	if err != nil {
		return err
	}
	return errors.Join(atomicfile.WriteSync(markerFile(aside), b, 0o600), atomicfile.SyncDir(filepath.Dir(aside)), atomicfile.SyncDir(dir))
}

// move moves a file or directory, if it exists, to the same place in another directory, and syncs that.
func move(from, to, name string) error {
	source, target := filepath.Join(from, name), filepath.Join(to, name)
	if !exists(source) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return err
	}
	if err := os.Rename(source, target); err != nil {
		return err
	}
	return errors.Join(atomicfile.SyncDir(filepath.Dir(target)), atomicfile.SyncDir(to), atomicfile.SyncDir(filepath.Dir(source)))
}

// Settle finishes or discards a Replacement that was interrupted, for those who read the data
// directory before they open it. It leaves a directory alone that is in use.
func Settle(dir string) error {
	if !exists(replacing(dir)) {
		return nil
	}
	lock, err := Lock(dir, Replace)
	if _, used := errors.AsType[*InUseError](err); used {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(settle(dir), lock.Close())
}

// settle is like Settle for a directory that this process has locked.
func settle(dir string) error {
	lock, err := lockReplacing(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errReplacing) && !exists(replacing(dir, planName)) {
		return nil
	}
	if err != nil {
		return err
	}
	if text, readErr := os.ReadFile(replacing(dir, planName)); !errors.Is(readErr, fs.ErrNotExist) {
		var p plan
		if err = errors.Join(readErr, json.Unmarshal(text, &p)); err == nil {
			err = p.run(dir)
		}
	}
	return errors.Join(err, (&Replacement{dir, lock}).Close())
}

// exists reports whether there is anything at a path, even if it cannot be read.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
