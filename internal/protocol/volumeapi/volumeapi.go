// Package volumeapi defines the requests with which servers manage the volumes of the built-in storage
// class on a node. Each volume is a directory on the node.
//
//	GET  /localVolumes           → Inventory
//	POST /localVolumes           Request → Response: create a volume, or change its size
//	POST /localVolumes/delete    Deletion: move a volume to the trash
//	POST /localVolumes/undelete  Undeletion → Restored: take a volume out of the trash, if it is there
//	POST /localVolumes/purge     Target: erase a volume that is in the trash
//
// All of them can be repeated. Errors are plain text. Client sends the requests.
package volumeapi

import (
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Paths in the node's API. Versions without a trash erased a volume on DELETE. They do not know
// DeletePath, so that their volumes wait for the upgrade.
const (
	Path         = "/localVolumes"
	DeletePath   = Path + "/delete"
	UndeletePath = Path + "/undelete"
	PurgePath    = Path + "/purge"
)

const (
	// StatusRefused means that the node does not provide such volumes, so that another one may be tried.
	StatusRefused = http.StatusUnprocessableEntity
	// StatusBusy means that the volume is in use.
	StatusBusy = http.StatusConflict
	// StatusNotEmpty means that the volume was to be deleted only if it is empty.
	StatusNotEmpty = http.StatusPreconditionFailed
	// StatusTrashFull means that the namespace gets no new volume until it has less in the trash.
	StatusTrashFull = http.StatusTooManyRequests
)

// MaxMessage is the maximum size in bytes of a request, and of a response other than an Inventory. The
// annotations of a PersistentVolume can have 256 KiB, and six times that in JSON.
const MaxMessage = 2 << 20

// Record has the objects of a volume, which the node keeps on the volume's disk, so that they can be
// created again. Either may be nil.
type Record struct {
	Claim  *corev1.PersistentVolumeClaim `json:"claim,omitempty"`
	Volume *corev1.PersistentVolume      `json:"volume,omitempty"`
}

// Request specifies a volume.
type Request struct {
	// Parent is the directory in which the volume is created. If it is empty, the node chooses it. Other
	// directories must be allowed in the node's configuration.
	Parent string `json:"parent,omitempty"`
	// Name is the name of the volume's directory, NAMESPACE_CLAIM_VOLUME.
	Name string `json:"name"`
	// Size is the size of the volume in bytes.
	Size int64 `json:"size"`
	// Exists means that the volume must exist already. Otherwise, a missing volume would be replaced by an
	// empty one.
	Exists bool `json:"exists,omitempty"`
	// Expand means that the volume has a smaller size so far.
	Expand bool `json:"expand,omitempty"`
	// Source is the path of a volume on the same node whose files are copied into a new volume.
	Source string `json:"source,omitempty"`
	// Quota is the storage in bytes that the namespace may request, 0 for no limit. It gets no new or larger
	// volume while it has more than that in the trash.
	Quota int64 `json:"quota,omitempty"`
	Record
}

// Response is the answer to a Request.
type Response struct {
	// Path is the volume's directory.
	Path string `json:"path,omitempty"`
	// Copying is true while the files are copied, or the trash is measured. The request must be repeated at
	// least every minute, or the node gives up.
	Copying bool `json:"copying,omitempty"`
}

// Target names a volume by the path in its PersistentVolume, or in an Inventory.
type Target struct {
	Path string `json:"path"`
}

// Deletion orders a volume to be deleted.
type Deletion struct {
	Target
	// OnlyEmpty leaves a volume with files alone.
	OnlyEmpty bool `json:"onlyEmpty,omitempty"`
	// SkipTrash erases the volume at once.
	SkipTrash bool `json:"skipTrash,omitempty"`
	Record
}

// Undeletion orders a volume to be taken out of the trash.
type Undeletion struct {
	Target
	// DryRun only returns the answer.
	DryRun bool `json:"dryRun,omitempty"`
}

// Restored is a volume that is not in the trash.
type Restored struct {
	Target
	Record
}

// Inventory is what a node has on its disks.
type Inventory struct {
	Volumes []Volume `json:"volumes"`
	// NoTrash is true if the node erases volumes at once.
	NoTrash bool `json:"noTrash,omitempty"`
	// Incomplete is true if a disk is missing or cannot be read.
	Incomplete bool      `json:"incomplete,omitempty"`
	Problems   []Problem `json:"problems,omitempty"`
}

// Volume is a volume on a node's disk.
type Volume struct {
	// Name is the name of the PersistentVolume. Namespace and Claim are those of the last claim that had it.
	Name      string `json:"name"`
	Namespace string `json:"namespace"`
	Claim     string `json:"claim"`
	// Path is the directory with the files.
	Path string `json:"path"`
	// UsedBy is the node that has used it last, if that is another one, and it is outside of the data directory.
	UsedBy string `json:"-"`
	// Created is when the directory was made, zero if the file system does not know.
	Created time.Time `json:"created,omitzero"`
	// Deleted is when the volume was moved to the trash, zero if it is not there.
	Deleted time.Time `json:"deleted,omitzero"`
	// Expires is the earliest time at which it is erased, zero if that is unknown.
	Expires time.Time `json:"expires,omitzero"`
	// Bytes is the disk space that it takes in the trash, 0 until that is known.
	Bytes int64 `json:"bytes,omitempty"`
}

// Problem is something that is wrong, and what to do about it. Both have one line.
type Problem struct {
	What string `json:"problem"`
	Do   string `json:"whatToDo"`
	// Name is that of a health.Problem, and Claim is NAMESPACE/NAME if it is about one.
	Name  string `json:"name,omitempty"`
	Claim string `json:"claim,omitempty"`

	// Servers set these: the node that it depends on, the end of What if that is another program's text, and whether it is likely to pass.
	Node, Quote string `json:"-"`
	Passing     bool   `json:"-"`
}
