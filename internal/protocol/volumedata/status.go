package volumedata

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/util/retry"

	"skiff/internal/protocol/backupjob"
	"skiff/internal/restic"
)

// The annotations of a PersistentVolume. Tenants and nodes cannot write them.
const (
	// AnnotationStatus is a Status as JSON.
	AnnotationStatus = "skiff/data"
	// AnnotationUnavailable keeps pods from being scheduled for the volume, and from mounting it. It says why.
	AnnotationUnavailable = "skiff/unavailable"
	// AnnotationFence is Granted or Revoked for a volume with automatic failover.
	AnnotationFence = "skiff/fence"
)

// A node that reads Granted in a PersistentVolume which names it has a permit to run the volume's pods, for PermitTime
// from before the request. It only counts reads that a quorum has confirmed. So PermitTime after Revoked is written, no
// pod runs, whatever the clocks show.
const (
	Granted, Revoked = "granted", "revoked"
	PermitTime       = 20 * time.Second
)

// Mover is the service account in kube-system of the controller that may change the node and the path of a local volume.
const Mover = "skiff-volume-data-controller"

// Status is what has been done, and is to be done, with the data of a volume.
type Status struct {
	Backup  Backup  `json:"backup,omitzero"`
	Standby Standby `json:"standby,omitzero"`
	// Transfer is going on, and Last is the one that has ended before.
	Transfer Transfer `json:"transfer,omitzero"`
	Last     Transfer `json:"last,omitzero"`
	// Former are the nodes whose directories are out of date, and still have to go to the trash.
	Former []string `json:"former,omitempty"`
	// Elsewhere is a node that says that it has the volume as well. That happens if the cluster is restored to a time before a move.
	Elsewhere string `json:"elsewhere,omitempty"`
}

// Backup describes the backups of a volume.
type Backup struct {
	Latest Saved `json:"latest,omitzero"`
	// Growth is the change of the volume's size in bytes per day, over about a week.
	Growth int64 `json:"growth,omitempty"`
	// SameDisk is true if the latest one is on the volume's own disk.
	SameDisk bool   `json:"sameDisk,omitempty"`
	Warning  string `json:"warning,omitempty"`

	// Requested counts the backups that were asked for, and Answered those of them that have ended.
	Requested int                `json:"requested,omitempty"`
	Answered  int                `json:"answered,omitempty"`
	Progress  backupjob.Progress `json:"progress,omitzero"`
	// Error is that of the last attempt, which ended at Attempted.
	Attempted time.Time `json:"attempted,omitzero"`
	Error     string    `json:"error,omitempty"`

	// Verified is when a part was last read back, Verifications how often, and Damage what was wrong.
	Verified      time.Time `json:"verified,omitzero"`
	Verifications uint32    `json:"verifications,omitempty"`
	Damage        string    `json:"damage,omitempty"`
	// VerifyAll makes the next verification read everything.
	VerifyAll bool `json:"verifyAll,omitempty"`
}

// Saved is one backup or snapshot of a volume.
type Saved struct {
	Source
	// Namespace, Claim and Volume are the names that it had.
	Namespace string    `json:"namespace,omitempty"`
	Claim     string    `json:"claim,omitempty"`
	Volume    string    `json:"volume,omitempty"`
	Time      time.Time `json:"time"`
	// Class, Capacity in bytes, and AccessMode are those of its claim.
	Class      string                            `json:"class,omitempty"`
	Capacity   int64                             `json:"capacity,omitempty"`
	AccessMode corev1.PersistentVolumeAccessMode `json:"accessMode,omitempty"`
	// Retained is true if it had the reclaim policy Retain.
	Retained bool `json:"retained,omitempty"`
	// Bytes is the size of its files, and Added what it has added to the repository.
	Files       int64                 `json:"files"`
	Bytes       int64                 `json:"bytes"`
	Added       int64                 `json:"added"`
	Consistency backupjob.Consistency `json:"consistency,omitempty"`
	Hooks       bool                  `json:"hooks,omitempty"`
}

// How returns what makes it consistent.
func (s *Saved) How() string {
	if s.Hooks {
		return "hooks+" + string(s.Consistency)
	}
	return string(s.Consistency)
}

// Source is where a backup or snapshot is.
type Source struct {
	// Target is a location that backup-to has named, and Repository a directory in it. A snapshot has a Place instead.
	Target     string    `json:"target,omitempty"`
	Repository string    `json:"repository,omitempty"`
	Place      Place     `json:"place,omitzero"`
	ID         restic.ID `json:"id"`
	// SealedKey is set if the repository's key does not follow from those of the cluster. Only servers can open it.
	SealedKey string `json:"sealedKey,omitempty"`
}

// Standby describes the copy on another node.
type Standby struct {
	Place
	// Time is when the volume was as the copy is, or a little earlier. It is zero until the copy is complete.
	Time time.Time `json:"time,omitzero"`
	// Fenced is true if the volume's node has confirmed that its pods need a permit.
	Fenced bool   `json:"fenced,omitempty"`
	Error  string `json:"error,omitempty"`
}

// Kind is the kind of a Transfer.
type Kind string

const (
	// Move copies the volume while it is used, and the rest when its pods have stopped.
	Move Kind = "move"
	// Restore replaces it by a backup or snapshot.
	Restore Kind = "restore"
	// Failover replaces it by its standby.
	Failover Kind = "failover"
	// Adopt replaces it by the directory on the node that is Elsewhere.
	Adopt Kind = "adoption"
)

// Phase is how far a Transfer is.
type Phase string

// The phases, in their order. From Stopping on, the volume is unavailable.
const (
	Copying    Phase = "Copying"
	Copied     Phase = "Copied"
	Stopping   Phase = "Stopping"
	Stopped    Phase = "Stopped"
	Activating Phase = "Activating"
)

// HasReached reports whether p is this phase or a later one.
func (p Phase) HasReached(other Phase) bool {
	order := []Phase{Copying, Copied, Stopping, Stopped, Activating}
	return slices.Index(order, p) >= slices.Index(order, other)
}

// Transfer is an order to give a volume other data, or another place.
type Transfer struct {
	// ID is the same for the volumes of one order.
	ID   string `json:"id"`
	Kind Kind   `json:"kind"`
	// Generation is that of the cluster when the order was given. One that comes back with a backup is void.
	Generation string `json:"generation"`
	To         Place  `json:"to"`
	From       Saved  `json:"from,omitzero"`
	// With are the other volumes of its pods that go along. They wait for each other in Copied and in Stopped.
	With []string `json:"with,omitempty"`
	// Empty is true if the volume has no data yet. Its pods wait, and errors do not end the transfer.
	Empty bool `json:"empty,omitempty"`
	// Automatic is true for a failover that is called off if the node comes back in time.
	Automatic bool `json:"automatic,omitempty"`

	Phase    Phase              `json:"phase"`
	Progress backupjob.Progress `json:"progress,omitzero"`
	// Tree is what is activated.
	Tree  restic.ID `json:"tree,omitzero"`
	Error string    `json:"error,omitempty"`
	Ended time.Time `json:"ended,omitzero"`
}

// NewTransfer returns an order.
func NewTransfer(kind Kind, generation string, to Place) Transfer {
	return Transfer{ID: rand.Text()[:10], Kind: kind, Generation: generation, To: to, Phase: Copying}
}

// String describes the transfer for users, as a noun.
func (t Transfer) String() string {
	if t.Kind == Restore {
		return fmt.Sprintf("restore of its data of %s on node %s", t.From.Time.UTC().Format(time.RFC3339), t.To.Node)
	}
	return fmt.Sprintf("%s to node %s", t.Kind, t.To.Node)
}

// Canceled is the error of a transfer that a user has ended.
const Canceled = "it was canceled"

// End ends the transfer. failure is "" for success.
func (s *Status) End(failure string) {
	s.Last, s.Transfer = s.Transfer, Transfer{}
	s.Last.Error, s.Last.Ended, s.Last.From.SealedKey = failure, time.Now(), ""
}

// StatusOf returns the status of a volume, a zero one if it has none.
func StatusOf(v *corev1.PersistentVolume) (s Status) {
	if text := v.Annotations[AnnotationStatus]; text == "" || json.Unmarshal([]byte(text), &s) != nil {
		return Status{}
	}
	return s
}

// SetStatus sets the status of a volume, and the annotations that follow from it.
func SetStatus(v *corev1.PersistentVolume, s Status) {
	text, _ := json.Marshal(s) // its types always encode
	if metav1.SetMetaDataAnnotation(&v.ObjectMeta, AnnotationStatus, string(text)); string(text) == "{}" {
		delete(v.Annotations, AnnotationStatus)
	}
	if t := s.Transfer; t.Empty || t.Phase.HasReached(Stopping) {
		v.Annotations[AnnotationUnavailable] = "waiting for the " + t.String()
		return
	}
	if delete(v.Annotations, AnnotationUnavailable); v.Annotations[AnnotationFence] == Revoked {
		v.Annotations[AnnotationFence] = Granted
	}
}

// Update changes a volume and its status, unless change returns an error. It only writes what differs.
func Update(ctx context.Context, api corev1client.PersistentVolumeInterface, name string, change func(*corev1.PersistentVolume, *Status) error) (v *corev1.PersistentVolume, err error) {
	err = retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		old, err := api.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		v = old.DeepCopy()
		s := StatusOf(v)
		if err := change(v, &s); err != nil {
			return err
		}
		if SetStatus(v, s); !equality.Semantic.DeepEqual(v, old) {
			v, err = api.Update(ctx, v, metav1.UpdateOptions{})
		}
		return err
	})
	return v, err
}
