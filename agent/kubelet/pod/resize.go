package pod

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/files/atomicfile"
)

// A resize goes through these steps. Each one follows from the state alone, so a restarted kubelet continues it:
//
//	desired ──admitResize──> allocated ──save──> stop containers ──actuate──> actual ──> start containers
//	   └ Deferred, Infeasible   └─────────────── PodResizeInProgress ──────────┘

// resizeFile is in the directory of a pod for which a resize has been accepted. Annotations of containers cannot be changed.
const resizeFile = "resize.json"

// resizeRecord is the content of resizeFile.
type resizeRecord struct {
	Allocated *allocation `json:"allocated"`
	// InProgress is true until everything has the allocated resources, which the pod asked for in Generation. Meanwhile, Total
	// has those that the whole pod had before.
	InProgress bool                         `json:"inProgress,omitempty"`
	Generation int64                        `json:"generation,omitempty"`
	Total      *corev1.ResourceRequirements `json:"total,omitempty"`
	// Actual has the resources of running containers by their IDs. Others have those that they were created with.
	Actual map[string]compute `json:"actual,omitempty"`
	// Restarts are the IDs of containers that are stopped for a resize. They are replaced whatever their exit code is.
	Restarts []string `json:"restarts,omitempty"`
}

// resize is the state of a pod for which a resize has been accepted.
type resize struct {
	resizeRecord
	// saved is true if the file has the allocation and the restarts.
	saved bool
	// unsure is true if an update failed or was interrupted, so that containers may have other resources than those in Actual.
	unsure bool
	// since is when the resize began, and err why it has not ended.
	since metav1.Time
	err   string
}

// restoreResize continues with what an earlier kubelet knew about the pod's resizes.
func (w *worker) restoreResize() {
	if c := findCondition(&w.pod.Status, corev1.PodResizePending); c != nil {
		w.resizePending = c.DeepCopy()
	}
	data, err := os.ReadFile(w.m.resizePath(w.uid))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	r := &resize{saved: true, since: metav1.Now()}
	if err == nil {
		err = json.Unmarshal(data, &r.resizeRecord)
	}
	if err != nil || r.Allocated == nil {
		// A power cut can leave the file empty.
		w.log().Warn("cannot read the record of the pod's resize, repeating it", "err", err)
		r.resizeRecord, r.saved = resizeRecord{Allocated: firstAllocation(w.pod, w.runtime), InProgress: true, Generation: w.pod.Generation}, false
	}
	if c := findCondition(&w.pod.Status, corev1.PodResizeInProgress); c != nil {
		r.since, r.err = c.LastTransitionTime, c.Message
	}
	r.unsure = r.InProgress
	w.resize, w.allocation = r, r.Allocated
}

func (m *Manager) resizePath(uid types.UID) string {
	return filepath.Join(m.cfg.Node.PodDir(uid), resizeFile)
}

// saveResize writes a pod's record. It need not survive a power cut, since the containers do not.
func (m *Manager) saveResize(uid types.UID, r *resizeRecord) error {
	data, err := json.Marshal(r)
	if err == nil {
		err = atomicfile.Write(m.resizePath(uid), data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("cannot record the resize: %w", err)
	}
	return nil
}

// beginResize notes that the pod's cgroup and containers may not have the allocated resources.
func (w *worker) beginResize() {
	r := w.resize
	if !r.InProgress {
		r.Total = w.allocatedTotal()
	}
	r.InProgress, r.Generation, r.saved, r.since, r.err = true, max(r.Generation, w.pod.Generation), false, metav1.Now(), ""
	delete(w.retryAt, opResize)
	w.m.setupBackoff.Forget(w.resizeKey())
}

func (w *worker) resizeKey() string { return string(w.uid) + "/" + opResize }

// resizing reports whether a resize is in progress.
func (w *worker) resizing() bool { return w.resize != nil && w.resize.InProgress }

// stoppedForResize reports whether a container is stopped so that it starts again with other resources.
func (w *worker) stoppedForResize(i *instance) bool {
	return w.resize != nil && i != nil && slices.Contains(w.resize.Restarts, i.Id)
}

// actual returns the resources that a running container has.
func (w *worker) actual(c *corev1.Container, i *instance) compute {
	r := w.resize
	if r == nil {
		return computeOf(c.Resources, w.pod.Spec.Resources)
	}
	values, ok := r.Actual[i.Id]
	if !ok {
		values = computeOf(i.createdWith(corev1.ResourceRequirements{}, w.pod.Spec.Resources))
		if r.Actual == nil {
			r.Actual = map[string]compute{}
		}
		r.Actual[i.Id] = values
	}
	return values
}

// syncResize starts the next step that gives the pod its allocated resources. If it reports true, no container may start yet.
func (w *worker) syncResize() (busy bool) {
	r := w.resize
	if r == nil {
		return false
	}
	updates, restarts := w.planResize()
	if !r.InProgress && len(updates)+len(restarts) > 0 {
		w.beginResize() // the record is older than the containers
	}
	if !r.InProgress || w.undecided || !w.retryDue(opResize) {
		return false
	}
	for _, i := range restarts {
		if !w.stoppedForResize(i) {
			r.Restarts, r.saved = append(r.Restarts, i.Id), false
		}
	}
	switch {
	case !r.saved:
		w.beginSaveResize()
	case len(restarts) > 0:
		for _, i := range restarts {
			w.killOne(i, killRequest{grace: w.grace(), message: fmt.Sprintf("Container %s resize requires restart", i.Metadata.GetName())})
		}
	default:
		w.beginActuation(updates)
	}
	return true
}

// planResize returns the running containers that can be updated, and those that must be restarted. Ephemeral containers are
// among them, as they have their pod's limits.
func (w *worker) planResize() (updates []containerUpdate, restarts []*instance) {
	for _, i := range slices.Backward(w.runtime.alive()) {
		c := w.spec(i.Metadata.GetName())
		if c == nil || i.State != stateRunning {
			continue
		}
		from, to := w.actual(c, i), computeOf(c.Resources, w.pod.Spec.Resources)
		if w.stoppedForResize(i) || needsRestart(c, from, to) {
			restarts = append(restarts, i)
		} else if from != to || w.resize.unsure {
			updates = append(updates, containerUpdate{id: i.Id, container: c, from: from, to: to})
		}
	}
	return updates, restarts
}

// resizeRecord returns a copy of the record for an operation, after forgetting the containers that are gone.
func (w *worker) resizeRecord() *resizeRecord {
	r := w.resize
	gone := func(id string) bool { return w.runtime.instance(id) == nil }
	maps.DeleteFunc(r.Actual, func(id string, _ compute) bool { return gone(id) })
	r.Restarts = slices.DeleteFunc(r.Restarts, gone)
	out := r.resizeRecord
	out.Allocated, out.Actual, out.Restarts = w.allocation, maps.Clone(r.Actual), slices.Clone(r.Restarts)
	return &out
}

// beginSaveResize records the resize before anything is changed.
func (w *worker) beginSaveResize() {
	m, uid, record := w.m, w.uid, w.resizeRecord()
	w.begin(opResize, "", func(context.Context) func(*worker) {
		err := m.saveResize(uid, record)
		return func(w *worker) {
			if w.resize.saved = err == nil; err != nil {
				w.failResize(err)
			}
		}
	})
}

// beginActuation changes the pod's cgroup and its running containers.
func (w *worker) beginActuation(updates []containerUpdate) {
	a := &actuation{m: w.m, pod: w.pod, updates: updates, record: w.resizeRecord(), unsure: w.resize.unsure}
	w.begin(opResize, "", func(ctx context.Context) func(*worker) {
		began := time.Now()
		err := a.run(ctx)
		a.m.durations.observeResize(time.Since(began), err == nil)
		return func(w *worker) {
			r := w.resize
			r.Actual, r.unsure = a.record.Actual, a.unsure
			if err != nil {
				w.failResize(err)
				return
			}
			r.InProgress, r.Total, r.err = false, nil, ""
			w.resizeEvent(corev1.EventTypeNormal, "ResizeCompleted", "completed", w.pod, r.Generation, "")
		}
	})
}

// failResize reports why the resize has not ended, and delays the next attempt.
func (w *worker) failResize(err error) {
	if w.termination != nil || w.m.ctx.Err() != nil {
		return
	}
	w.m.setupBackoff.Next(w.resizeKey(), time.Time{}, time.Now())
	w.retryAfter(opResize, w.m.setupBackoff.Delay(w.resizeKey()))
	r := w.resize
	if r.err == "" {
		r.since = metav1.Now()
		w.resizeEvent(corev1.EventTypeWarning, "ResizeError", "error", w.pod, r.Generation, err.Error())
	}
	r.err = err.Error()
}
