// Package volumedata defines how the data of local volumes is backed up, kept on standby and moved: the Policy that
// users set, the Status that the leader keeps in a PersistentVolume, and the requests of servers to nodes.
//
//	/volumeData/report     → Report
//	/volumeData/job        JobRequest, upgraded to the connection of package backupjob
//	/volumeData/files      the objectstore.Handler for a Place
//	/volumeData/activate   Activation → the volume's path: make a copy the volume
//	/volumeData/retire     Held: move a volume that another node has taken over to the trash
//	/volumeData/discard    Discard: remove a copy
//	/volumeData/fence      Fence: let the volume's pods only run with a permit
//
// All of them can be repeated, and only servers may send them. Errors are those of package volumeapi.
package volumedata

import (
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/restic"
)

// Path is the prefix of the paths in the node's API.
const Path = "/volumeData/"

// Protocol is the value of the Upgrade header for a job.
const Protocol = "skiff-backup"

// ServerName returns the name in TLS of the connections to a node over which a server only sends its own requests. Those
// that it forwards for users come with the same certificate, but no user can choose this.
func ServerName(node string) string { return node + serverSuffix }

// serverSuffix cannot be in the name of a node.
const serverSuffix = "._data"

// HasProof reports whether a request has come over such a connection.
func HasProof(r *http.Request) bool {
	return r.TLS != nil && strings.HasSuffix(r.TLS.ServerName, serverSuffix)
}

// Area is a kind of directory on a node.
type Area string

const (
	// Replicas have a repository and the files of its latest snapshot, for a standby or a move.
	Replicas Area = "replicas"
	// Restores have the files of a backup, until they are complete.
	Restores Area = "restores"
	// Snapshots have the repository for the VolumeSnapshots of a volume.
	Snapshots Area = "snapshots"
	// Backups is the directory that backup-to names.
	Backups Area = "backups"
	// Images are the imported ones. They are only in a Report that asks for them, because that needs the runtime.
	Images Area = "images"
)

// Place is a directory on a node.
type Place struct {
	Node string `json:"node"`
	Area Area   `json:"area"`
	// Parent is a directory for volumes. "" means the one that has this place or its volume, or else the default one.
	// For Backups, it is the directory itself, and "" means that in the data directory.
	Parent string `json:"parent,omitempty"`
	// Name is that of the volume's directory.
	Name string `json:"name,omitempty"`
	// Folder is the volume's volumeapi.AnnotationFolder.
	Folder string `json:"folder,omitempty"`
}

// Is reports whether both can be the same directory.
func (p Place) Is(o Place) bool {
	return p.Node == o.Node && p.Area == o.Area && p.Name == o.Name && (p.Parent == o.Parent || p.Parent == "" || o.Parent == "")
}

// JobRequest is a job with what it works on.
type JobRequest struct {
	backupjob.Job
	// Volume is the path of the volume that is backed up. With Unused, the status is volumeapi.StatusBusy while pods have it.
	Volume string `json:"volume,omitempty"`
	Unused bool   `json:"unused,omitempty"`
	// Place is restored to or maintained. Unless it is in Restores, its own repository is used. Any other job for it ends first.
	Place Place `json:"place,omitzero"`
	// Images backs up the node's imported images, or imports what is dumped.
	Images bool `json:"images,omitempty"`
}

// Activation makes the files of a Place the volume with its name. What the node has had as that volume goes to the trash.
type Activation struct {
	Place
	// Tree is what the files must be. Otherwise, the status is volumeapi.StatusRefused.
	Tree restic.ID `json:"tree"`
	Size int64     `json:"size"`
	volumeapi.Record
}

// Discard moves the files of a Place to the trash, and erases the rest.
type Discard struct {
	Place
	// Erase is set if the original is known to exist.
	Erase bool `json:"erase,omitempty"`
}

// Fence names a volume by its PersistentVolume and its path.
type Fence struct {
	Volume string `json:"volume"`
	Path   string `json:"path"`
}

// Report is what a node has.
type Report struct {
	Volumes []Held  `json:"volumes"`
	Copies  []Place `json:"copies"`
	// Incomplete is true if a disk is missing.
	Incomplete bool `json:"incomplete,omitempty"`
	// LacksFolder is true if the request has named a folder, and there is nothing at its path.
	LacksFolder bool `json:"lacksFolder,omitempty"`
	// Images changes with the imported images, and is "" without any.
	Images string `json:"images,omitempty"`
}

// Held is a volume that a node has used last.
type Held struct {
	Path string `json:"path"`
	// Inode tells it from a directory that replaces it.
	Inode   uint64 `json:"inode"`
	Trashed bool   `json:"trashed,omitempty"`
	// WithBackups is true if it is on the disk with the Backups that the request has named.
	WithBackups bool `json:"withBackups,omitempty"`
}

// Find returns the volume with the name of a directory, nil if there is none.
func (r *Report) Find(name string) *Held {
	if i := slices.IndexFunc(r.Volumes, func(h Held) bool { return filepath.Base(h.Path) == name }); i >= 0 {
		return &r.Volumes[i]
	}
	return nil
}

// NameOf returns the name of a volume's directory, which stays the same wherever it moves.
func NameOf(v *corev1.PersistentVolume) string { return filepath.Base(volumeapi.PathOf(v)) }
