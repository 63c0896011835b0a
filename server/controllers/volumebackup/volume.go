package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/controllers/reconcile"
)

// volume is a local volume, as one reconcile sees it.
type volume struct {
	*corev1.PersistentVolume
	status volumedata.Status
	// node is the name of the node that has it, or had it before it left the cluster.
	node string
	// claim is nil if it has none. parameters are those of its class.
	claim      *corev1.PersistentVolumeClaim
	parameters map[string]string
	policy     volumedata.Policy
	// invalid is set if a setting is not understood. Then nothing is removed because of the policy.
	invalid error
}

func (r *reconciler) view(pv *corev1.PersistentVolume) *volume {
	v := &volume{PersistentVolume: pv, status: volumedata.StatusOf(pv), node: volumeapi.HostnameOf(pv)}
	if n := volumedata.NodeOf(pv, r.allNodes()); n != nil {
		v.node = n.Name
	}
	class, missing := r.classes.Get(pv.Spec.StorageClassName)
	if missing == nil {
		v.parameters = class.Parameters
	}
	var annotations map[string]string
	if ref := pv.Spec.ClaimRef; ref != nil {
		if c, err := r.claims.PersistentVolumeClaims(ref.Namespace).Get(ref.Name); err == nil && c.UID == ref.UID {
			v.claim, annotations = c, c.Annotations
		}
	}
	if v.policy, v.invalid = volumedata.PolicyOf(v.parameters, annotations); pv.Spec.StorageClassName != "" {
		v.invalid = cmp.Or(v.invalid, missing) // to change a class, people delete it
	}
	v.invalid = cmp.Or(v.invalid, v.policy.FitTo(pv))
	return v
}

// errOutdated is returned if a volume has changed so that some work is no longer wanted.
var errOutdated = errors.New("the volume has changed in the meantime")

// forVolume adapts a function that returns the time until it is due again, 0 for never.
func (r *reconciler) forVolume(do func(context.Context, *volume) (time.Duration, error)) reconcile.Func {
	return func(ctx context.Context, name string) (reconcile.Result, error) {
		pv, err := r.volumes.Get(name)
		if err != nil || !volumeapi.IsLocal(pv) || volumeapi.IsReclaimed(pv) {
			return reconcile.Result{}, reconcile.IgnoreNotFound(err)
		}
		after, err := do(ctx, r.view(pv))
		if errors.Is(err, errOutdated) || errors.Is(err, context.Canceled) || apierrors.IsNotFound(err) {
			return reconcile.Result{RequeueAfter: time.Second}, nil
		}
		return reconcile.Result{RequeueAfter: after}, err
	}
}

// work is something that runs for a version of a volume.
type work struct {
	version string
	cancel  func()
}

// interruptible calls do with a context that interrupt can end, unless the cache is out of date.
func (r *reconciler) interruptible(ctx context.Context, running *sync.Map, v *volume, do func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	running.Store(v.Name, work{v.ResourceVersion, cancel})
	defer running.Delete(v.Name)
	if err := r.checkCurrent(ctx, v); err != nil {
		return err
	}
	if err := do(ctx); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

func (r *reconciler) checkCurrent(ctx context.Context, v *volume) error {
	now, err := r.client.CoreV1().PersistentVolumes().Get(ctx, v.Name, metav1.GetOptions{})
	if err == nil && now.ResourceVersion != v.ResourceVersion {
		return errOutdated
	}
	return err
}

// change changes a volume and v, unless it has moved, or has another transfer or phase of it.
func (r *reconciler) change(ctx context.Context, v *volume, change func(*corev1.PersistentVolume, *volumedata.Status)) error {
	pv, err := volumedata.Update(ctx, r.client.CoreV1().PersistentVolumes(), v.Name, func(pv *corev1.PersistentVolume, s *volumedata.Status) error {
		was := v.status
		if pv.UID != v.UID || s.Transfer.ID != was.Transfer.ID || s.Transfer.Phase != was.Transfer.Phase || s.Last.ID != was.Last.ID {
			return errOutdated
		}
		change(pv, s)
		return nil
	})
	if err == nil {
		v.PersistentVolume, v.status = pv, volumedata.StatusOf(pv)
	}
	return err
}

// setStatus is change for the status alone.
func (r *reconciler) setStatus(ctx context.Context, v *volume, change func(*volumedata.Status)) error {
	return r.change(ctx, v, func(_ *corev1.PersistentVolume, s *volumedata.Status) { change(s) })
}

// note changes the status, whatever else has happened to the volume.
func (r *reconciler) note(ctx context.Context, name string, change func(*volumedata.Status)) error {
	_, err := volumedata.Update(ctx, r.client.CoreV1().PersistentVolumes(), name, func(_ *corev1.PersistentVolume, s *volumedata.Status) error {
		change(s)
		return nil
	})
	return err
}

// progress returns a function that shows the progress of a job in the status, the less often the longer it takes.
func (r *reconciler) progress(ctx context.Context, name string, set func(*volumedata.Status, backupjob.Progress)) func(backupjob.Progress) {
	limiter := rate.NewLimiter(rate.Every(5*time.Second), 20)
	return func(p backupjob.Progress) {
		if limiter.Allow() {
			_ = r.note(ctx, name, func(s *volumedata.Status) { set(s, p) }) // the job goes on
		}
	}
}

func (r *reconciler) event(v *volume, kind, reason, format string, args ...any) {
	if v.claim != nil {
		r.events.Eventf(volumeapi.ClaimRef(v.claim), kind, reason, format, args...)
	}
}

// users returns the pods of a volume, not from a cache.
func (r *reconciler) users(ctx context.Context, v *volume) ([]corev1.Pod, error) {
	if v.Spec.ClaimRef == nil {
		return nil, nil
	}
	pods, err := r.client.CoreV1().Pods(v.Spec.ClaimRef.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	return volumedata.Users(v.PersistentVolume, pods.Items), nil
}

func (v *volume) path() string      { return volumeapi.PathOf(v.PersistentVolume) }
func (v *volume) directory() string { return volumedata.NameOf(v.PersistentVolume) }

// isIntact reports whether the volume's node confirms that it has it.
func (r *reconciler) isIntact(ctx context.Context, v *volume) bool {
	report, _ := r.repos.Nodes.Report(ctx, v.node, volumedata.Place{})
	held := report.Find(v.directory())
	return held != nil && !held.Trashed
}
