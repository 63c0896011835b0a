package move

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/migrate/objects"
)

// Dir has the journal, the log, and the objects that an undo has saved. It is not in the data directory, which an undo
// empties, and whose disk may be missing.
const Dir = "/var/lib/skiff-migration"

// Phase says how far a migration has got.
type Phase string

// The phases. Until Verifying, the box belongs to k3s.
const (
	Moving    Phase = "moving"
	Verifying Phase = "verifying"
	Moved     Phase = "moved"
	Undoing   Phase = "undoing"
	Finishing Phase = "finishing"
)

// SkiffMayRun reports whether Skiff has the box in this phase.
func (p Phase) SkiffMayRun() bool { return p != Moving && p != Undoing }

// Journal has all that is needed to complete, undo or finish a migration.
type Journal struct {
	// ID tells this migration from others.
	ID    string `json:"id"`
	Phase Phase  `json:"phase"`
	// Steps are the steps that have begun, and are not undone.
	Steps []string  `json:"steps"`
	Began time.Time `json:"began"`
	// Timeout is how long the applications may take to get ready.
	Timeout time.Duration `json:"timeout"`

	// Node is the name of the box's node; Role and DataDir are those of Skiff.
	Node    string       `json:"node"`
	Role    datadir.Role `json:"role"`
	DataDir string       `json:"dataDir"`
	K3s     K3s          `json:"k3s"`
	// Copies are the files that were taken along, and Moves the directories.
	Copies []Copy `json:"copies,omitempty"`
	Moves  []Move `json:"moves,omitempty"`
	// HostPaths are the paths of k3s that pods and PersistentVolumes name. Finish leaves them.
	HostPaths []string `json:"hostPaths,omitempty"`
	// Ready are the applications that were ready under k3s.
	Ready []objects.Workload `json:"ready,omitempty"`
	// OtherBoxes is set if the cluster has more nodes.
	OtherBoxes bool `json:"otherBoxes,omitempty"`
	// Line is nil on the first of them. Announced is set once the cluster knows that this one has moved.
	Line      *Line `json:"line,omitempty"`
	Announced bool  `json:"announced,omitempty"`
	// Forced is set if the user has ordered an undo that the cluster need not agree to.
	Forced bool `json:"forced,omitempty"`
	// Unsaved is set while Skiff's store may have changes that are nowhere else.
	Unsaved bool `json:"unsaved,omitempty"`

	dir string
}

// Line has the credentials with which a further box follows the first; see handover.Request.
type Line struct {
	Server string `json:"server"`
	Token  string `json:"token"`
	Secret string `json:"secret"`
}

// Unannounced reports whether the box has moved, and has yet to tell the cluster.
func (j *Journal) Unannounced() bool { return j.Phase == Moved && j.OtherBoxes && !j.Announced }

// K3s describes the installation of k3s.
type K3s struct {
	// Service is the name of its service, and ServiceFile defines that. Enabled is set if it started when the box booted.
	Service     string `json:"service"`
	ServiceFile string `json:"serviceFile"`
	Enabled     bool   `json:"enabled"`
	Program     string `json:"program"`
	DataDir     string `json:"dataDir"`
	KubeletDir  string `json:"kubeletDir"`
	// Guards are the files that keep it from starting.
	Guards []string `json:"guards"`
}

func journalFile(dir string) string { return filepath.Join(dir, "journal.json") }

// Exists reports whether there is a migration in dir. Unlike Read, it needs no root.
func Exists(dir string) bool { return exists(journalFile(dir)) }

// Read returns the journal in dir, nil if there is none.
func Read(dir string) (*Journal, error) {
	var j *Journal
	if err := atomicfile.ReadJSON(journalFile(dir), &j); err != nil || j == nil {
		return nil, err
	}
	j.dir = dir
	return j, nil
}

// Begin writes the journal to dir for the first time.
func (j *Journal) Begin(dir string) error {
	j.dir, j.Phase, j.Began = dir, Moving, time.Now()
	return errors.Join(j.Save(), atomicfile.SyncDir(filepath.Dir(dir)))
}

// Save writes the journal so that it survives a power cut. On a full disk, it uses the space that Lock has set aside.
func (j *Journal) Save() error {
	err := atomicfile.WriteJSON(journalFile(j.dir), j)
	if errors.Is(err, unix.ENOSPC) && os.Truncate(lockFile(j.dir), 0) == nil {
		err = atomicfile.WriteJSON(journalFile(j.dir), j)
	}
	return err
}

// Begun reports whether a step has begun, and is not undone.
func (j *Journal) Begun(step string) bool { return slices.Contains(j.Steps, step) }

// State says where the migration stands, and what to do.
func (j *Journal) State() (what, do string) {
	switch {
	case j.Phase != Moved && Busy(j.dir):
		return "the move from k3s is not finished", "`skiff migrate status` shows how far it has got"
	case j.Unannounced():
		return "the cluster does not know that this box has moved", "run `skiff migrate k3s` again"
	case j.Phase == Moved:
		return "the move from k3s is not finished", "if all is well, free its space with `skiff migrate finish`; `skiff migrate undo` goes back"
	case j.Phase == Finishing:
		return "the removal of k3s was interrupted", "run `skiff migrate finish`"
	case j.Phase == Verifying:
		return "the move from k3s was interrupted", "complete it with `skiff migrate k3s`, or go back with `skiff migrate undo`"
	}
	return "the way back to k3s is not complete", "run `skiff migrate undo`"
}

func (j *Journal) enter(p Phase) error {
	j.Phase = p
	return j.Save()
}

func (j *Journal) remove() error {
	return errors.Join(atomicfile.Remove(journalFile(j.dir)), atomicfile.SyncDir(j.dir), os.Truncate(lockFile(j.dir), 0))
}

// ErrBusy is returned by Lock while another process works on the migration.
var ErrBusy = errors.New("a migration is under way; `skiff migrate status` shows how far it has got")

// reserve is the size of the lock file in bytes: room for the journal of an undo when the disk has filled up.
const reserve = 1 << 20

func lockFile(dir string) string { return filepath.Join(dir, "lock") }

// Lock creates dir, and locks it until the file is closed, in this process and in those that inherit it.
func Lock(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(lockFile(dir), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		f.Close()
		if errors.Is(err, unix.EAGAIN) {
			return nil, ErrBusy
		}
		return nil, fmt.Errorf("lock %s: %w", f.Name(), err)
	}
	_ = unix.Fallocate(int(f.Fd()), 0, 0, reserve) // an undo may be what makes room
	return f, nil
}

// Busy reports whether a process has the lock of dir.
func Busy(dir string) bool {
	f, err := os.Open(lockFile(dir))
	if err != nil {
		return false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_RDLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}
