package storageversionmigrator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	svmv1 "k8s.io/api/storagemigration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"skiff/server/controllers/reconcile"
)

const (
	// discoveryTime is how long a new migration waits for its resource to be defined.
	discoveryTime = time.Minute
	chunkSize     = 500
)

var errNotServedYet = errors.New("the resource is not served yet")

// permanentError makes a migration fail. Other errors are retried.
type permanentError struct{ error }

// messageOf returns the text for a condition. Errors can quote whole objects.
func messageOf(err error) string {
	text := err.Error()
	return strings.ToValidUTF8(text[:min(len(text), 4096)], "")
}

// migrate takes the next step of a running migration and records it in m's status. The first step
// notes the current resourceVersion: objects that are written after that need no migration.
func (r *reconciler) migrate(ctx context.Context, m *migration) error {
	gvr, err := r.discover(ctx, m)
	if err != nil {
		return err
	}
	if m.Status.ResourceVersion == "" {
		list, err := r.meta.Resource(gvr).List(ctx, metav1.ListOptions{Limit: 1})
		if err != nil {
			return err
		}
		if _, err := resourceversion.CompareResourceVersion(list.ResourceVersion, list.ResourceVersion); err != nil {
			return permanentError{fmt.Errorf("latest resourceVersion for %s is not valid: %w", gvr, err)}
		}
		m.Status.ResourceVersion = list.ResourceVersion
		return nil
	}
	if err := r.rewriteAll(ctx, m, gvr); err != nil {
		return err
	}
	set(m, svmv1.MigrationSucceeded, metav1.ConditionTrue, "StorageVersionMigrationSucceeded", "Migration completed")
	return nil
}

// discover returns the preferred version of the migration's resource.
func (r *reconciler) discover(ctx context.Context, m *migration) (schema.GroupVersionResource, error) {
	lists, _ := r.client.Discovery().ServerPreferredResourcesWithContext(ctx) // the groups that fail are not listed
	for _, list := range lists {
		gv, _ := schema.ParseGroupVersion(list.GroupVersion)
		for _, resource := range list.APIResources {
			gvr := gv.WithResource(resource.Name)
			if gvr.GroupResource() != resourceOf(m) {
				continue
			}
			needed := []string{"update", "patch", "list"}
			if slices.ContainsFunc(needed, func(verb string) bool { return !slices.Contains(resource.Verbs, verb) }) {
				return gvr, permanentError{fmt.Errorf("resource %q does not support discovery operations: %v", gvr, needed)}
			}
			return gvr, nil
		}
	}
	if time.Since(m.CreationTimestamp.Time) < discoveryTime {
		return schema.GroupVersionResource{}, errNotServedYet
	}
	return schema.GroupVersionResource{}, permanentError{errors.New("resource does not exist in discovery")}
}

func (r *reconciler) rewriteAll(ctx context.Context, m *migration, gvr schema.GroupVersionResource) error {
	for chunk := (metav1.ListOptions{Limit: chunkSize}); ; {
		if now, ok, _ := r.cache.Get(m); !ok || now.(*migration).UID != m.UID {
			return apierrors.NewConflict(svmv1.Resource("storageversionmigrations"), m.Name, errors.New("it was deleted"))
		}
		list, err := r.meta.Resource(gvr).List(ctx, chunk)
		// The migration's own writes can push the list's revision out of the history.
		if status, ok := err.(apierrors.APIStatus); ok && apierrors.IsResourceExpired(err) && status.Status().Continue != "" {
			chunk.Continue = status.Status().Continue
			continue
		}
		if err != nil {
			return err
		}
		for i := range list.Items {
			if err := r.rewrite(ctx, m, gvr, &list.Items[i].ObjectMeta); err != nil {
				return err
			}
		}
		if chunk.Continue = list.Continue; chunk.Continue == "" {
			return nil
		}
	}
}

// rewrite sends a patch that changes nothing. The API server only writes the object if its stored
// form is out of date.
func (r *reconciler) rewrite(ctx context.Context, m *migration, gvr schema.GroupVersionResource, obj *metav1.ObjectMeta) error {
	order, err := resourceversion.CompareResourceVersion(obj.ResourceVersion, m.Status.ResourceVersion)
	if err == nil && order <= 0 {
		patch := fmt.Appendf(nil, `{"metadata":{"resourceVersion":%q}}`, obj.ResourceVersion)
		_, err = r.meta.Resource(gvr).Namespace(obj.Namespace).Patch(ctx, obj.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: "storage-version-migrator-controller"})
	}
	var status apierrors.APIStatus
	switch {
	case err == nil || apierrors.IsConflict(err):
		return nil
	case apierrors.IsNotFound(err) && !reconcile.IsUnserved(err):
		return nil
	case ctx.Err() != nil || apierrors.IsNotFound(err) || apierrors.IsTooManyRequests(err) || errors.As(err, &status) && status.Status().Code >= 500:
		return fmt.Errorf("migrate %s %s: %w", gvr.GroupResource(), reconcile.Key(obj), err)
	}
	return permanentError{fmt.Errorf("migration encountered unhandled error: %w", err)}
}
