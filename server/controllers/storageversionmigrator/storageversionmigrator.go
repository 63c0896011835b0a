// Package storageversionmigrator runs StorageVersionMigrations (KEP-4192): it writes each object of
// a resource again, so that it is stored in the current storage version.
//
// The migrations of one resource run one after the other, the oldest first. For a custom resource,
// a migration that succeeds also removes the old versions from the definition's
// status.storedVersions.
package storageversionmigrator

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	svmv1 "k8s.io/api/storagemigration/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	svminformers "k8s.io/client-go/informers/storagemigration/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/cache"

	"skiff/server/controllers/reconcile"
)

type migration = svmv1.StorageVersionMigration

// New returns the controller. Its keys are the names of resources, such as "widgets.example.com".
func New(client kubernetes.Interface, meta metadata.Interface) reconcile.Controller {
	own := svminformers.NewStorageVersionMigrationInformer(client, 0, nil)
	return reconcile.Controller{
		Name: "storage-version-migrator", Reconciler: &reconciler{client: client, meta: meta, cache: own.GetStore()}, Workers: 2,
		Sources: []reconcile.Source{reconcile.Watch(own, func(old, new *migration, enqueue func(string)) {
			enqueue(resourceOf(cmp.Or(new, old)).String())
		})},
		OwnInformers: []cache.SharedIndexInformer{own},
	}
}

type reconciler struct {
	client kubernetes.Interface
	meta   metadata.Interface
	cache  cache.Store
}

func resourceOf(m *migration) schema.GroupResource { return schema.GroupResource(m.Spec.Resource) }

func is(m *migration, condition svmv1.MigrationConditionType) bool {
	return meta.IsStatusConditionTrue(m.Status.Conditions, string(condition))
}

func set(m *migration, condition svmv1.MigrationConditionType, status metav1.ConditionStatus, reason, message string) {
	meta.SetStatusCondition(&m.Status.Conditions, metav1.Condition{Type: string(condition), Status: status, Reason: reason, Message: message})
}

// Reconcile implements reconcile.Reconciler. It takes one step, whose write triggers the next.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	m := r.next(key)
	switch {
	case m == nil: // a running migration may have been deleted
		return reconcile.Result{}, r.finishDefinition(ctx, key, false)
	case !is(m, svmv1.MigrationRunning):
		if err := r.startDefinition(ctx, m); err != nil {
			return reconcile.Result{}, err
		}
		set(m, svmv1.MigrationRunning, metav1.ConditionTrue, "MigrationRunning", running)
	case hasEnded(m):
		if err := r.finishDefinition(ctx, key, is(m, svmv1.MigrationSucceeded)); err != nil {
			return reconcile.Result{}, err
		}
		set(m, svmv1.MigrationRunning, metav1.ConditionFalse, "MigrationCompleted", "Migration completed")
	default:
		var failure permanentError
		if err := r.migrate(ctx, m); errors.As(err, &failure) {
			set(m, svmv1.MigrationFailed, metav1.ConditionTrue, "StorageVersionMigrationFailed", messageOf(failure))
		} else if errors.Is(err, errNotServedYet) {
			return reconcile.Result{RequeueAfter: 2 * time.Second}, r.explain(ctx, m, err)
		} else if err != nil {
			return reconcile.Result{}, errors.Join(err, r.explain(ctx, m, err))
		}
	}
	_, err := r.client.StoragemigrationV1().StorageVersionMigrations().UpdateStatus(ctx, m, metav1.UpdateOptions{})
	return reconcile.Result{}, reconcile.IgnoreNotFound(err)
}

// running is the message of a migration that has had no error.
const running = "The migration is running"

// explain puts the first error that delays a migration into its status. Later ones are only logged, because
// each write would trigger another attempt at once.
func (r *reconciler) explain(ctx context.Context, m *migration, cause error) error {
	if meta.FindStatusCondition(m.Status.Conditions, string(svmv1.MigrationRunning)).Message != running {
		return nil
	}
	set(m, svmv1.MigrationRunning, metav1.ConditionTrue, "MigrationRunning", running+", and was delayed by this error: "+messageOf(cause))
	_, err := r.client.StoragemigrationV1().StorageVersionMigrations().UpdateStatus(ctx, m, metav1.UpdateOptions{})
	return reconcile.IgnoreNotFound(err)
}

func hasEnded(m *migration) bool {
	return is(m, svmv1.MigrationSucceeded) || is(m, svmv1.MigrationFailed)
}

// next returns a copy of the resource's running migration, or else of the oldest one that waits, or
// nil.
func (r *reconciler) next(resource string) *migration {
	var waiting []*migration
	for _, obj := range r.cache.List() {
		switch m := obj.(*migration); {
		case resourceOf(m).String() != resource:
		case is(m, svmv1.MigrationRunning):
			return m.DeepCopy()
		case !hasEnded(m):
			waiting = append(waiting, m)
		}
	}
	if len(waiting) == 0 {
		return nil
	}
	return slices.MinFunc(waiting, func(a, b *migration) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	}).DeepCopy()
}
