// Package backupjob defines what servers and nodes ask of the program skiff-backup, which exists for one Job.
//
//	server                          node                        skiff-backup
//	Job ──── upgraded request ────► Task, Quiesced ── stdin ──►
//	                                ◄───────── stdout ───────── Quiesce, Resume
//	Serve ◄═══ HTTP over yamux ═══  relayed  ═══ descriptor 3 ═ files of one repository, Progress, Result
//
// The connection is the node's only access to a repository, so it needs no credentials, works behind NAT, and ends with the job.
package backupjob

import (
	"io/fs"
	"time"

	"skiff/internal/host/freezer"
	"skiff/internal/restic"
)

// Operation is the kind of a Job.
type Operation string

const (
	// Backup adds the blobs of a directory or a stream to the repository. The server adds the snapshot.
	Backup Operation = "backup"
	// Restore makes a directory equal to Job.Tree.
	Restore Operation = "restore"
	// Maintain verifies and prunes the repository.
	Maintain Operation = "maintain"
	// List writes an Entry for each file in Job.Path to the stream, and Dump the content of Job.Path.
	List Operation = "list"
	Dump Operation = "dump"
)

// Job is what a server asks for.
type Job struct {
	Operation Operation  `json:"operation"`
	Key       restic.Key `json:"key"`
	// Tree is what is read. For Backup, it is that of the last one, which began at Settled.
	Tree    restic.ID `json:"tree,omitzero"`
	Settled time.Time `json:"settled,omitzero"`
	Path    string    `json:"path,omitempty"`

	// Hooks runs the pods' hooks, and MaxFreeze is for how long the pods may be frozen. Without both, Backup makes one pass.
	Hooks     bool          `json:"hooks,omitempty"`
	MaxFreeze time.Duration `json:"maxFreeze,omitempty"`
	// Background lowers the job's priority for CPU and disk, and Bandwidth is how many bytes per second Backup reads and
	// sends, 0 for any number. Neither applies while pods are frozen.
	Background bool  `json:"background,omitempty"`
	Bandwidth  int64 `json:"bandwidth,omitempty"`

	Maintenance restic.Maintenance `json:"maintenance,omitzero"`
}

// Task is a Job with the paths of the box that runs it.
type Task struct {
	Job
	// Dir has the files. Without it, the job reads or writes a stream.
	Dir string `json:"dir,omitempty"`
	// TempDir is on the same disk.
	TempDir string `json:"tempDir"`
	// Repository is a directory to use instead of the server's store.
	Repository string `json:"repository,omitempty"`
	// StateFile has the State of Dir, for Restore.
	StateFile string `json:"stateFile,omitempty"`
	// MaxMemory is the limit for the process in bytes, 0 for none.
	MaxMemory uint64 `json:"maxMemory,omitempty"`
}

// State says what a restored directory has.
type State struct {
	// Tree is the last one that was restored in full. If Next is not zero, a part of the files is from that one.
	Tree restic.ID `json:"tree,omitzero"`
	Next restic.ID `json:"next,omitzero"`
}

// The lines that the program writes before and after the last pass of a backup. Each is answered with a Quiesced.
const Quiesce, Resume = "quiesce", "resume"

// Quiesced says that no further pod starts to use a volume, and that the hooks have run.
type Quiesced struct {
	// Cgroups are those of the pods that use it.
	Cgroups []freezer.Cgroup `json:"cgroups,omitempty"`
	Hooks   bool             `json:"hooks,omitempty"`
	Error   string           `json:"error,omitempty"`
}

// Consistency says why a backup is a state that the volume has had.
type Consistency string

const (
	// Idle means that nothing was writing to the volume.
	Idle Consistency = "idle"
	// Reflink means that the pods were frozen while instant copies of the changed files were made.
	Reflink Consistency = "reflink"
	// Frozen means that they were frozen while those files were read.
	Frozen Consistency = "frozen"
	// Live means that it may not be such a state.
	Live Consistency = "live"
)

// Progress is how much a job has done.
type Progress struct {
	Files int64 `json:"files"`
	Bytes int64 `json:"bytes"`
}

// Result is the outcome of a job.
type Result struct {
	Error   string `json:"error,omitempty"`
	Warning string `json:"warning,omitempty"`

	Tree        restic.ID      `json:"tree,omitzero"`
	Summary     restic.Summary `json:"summary,omitzero"`
	Consistency Consistency    `json:"consistency,omitempty"`
	// Hooks is true if there were any, and Paused for how long pods were frozen.
	Hooks  bool          `json:"hooks,omitempty"`
	Paused time.Duration `json:"paused,omitempty"`

	Health restic.Health `json:"health,omitzero"`
}

// Entry is a file in a backup.
type Entry struct {
	Name    string      `json:"name"`
	Mode    fs.FileMode `json:"mode"`
	Size    int64       `json:"size"`
	ModTime time.Time   `json:"modTime"`
}
