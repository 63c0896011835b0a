package crd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"k8s.io/apiextensions-apiserver/pkg/apihelpers"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"

	"skiff/internal/kube/protofield"
	"skiff/server/controllers/reconcile"
	"skiff/server/registry"
	"skiff/store"
)

// controller writes the status of definitions. It reads them from the Manager, because an informer
// would keep all schemas in memory.
type controller struct {
	*Manager
	client rest.Interface
}

// Controllers returns the controllers that the leader has to run, even if others are disabled: as
// upstream, they are part of the API server. client can be that of any API group.
func (m *Manager) Controllers(client rest.Interface) []reconcile.Controller {
	c := &controller{m, client}
	return []reconcile.Controller{{
		Name: "crd-conditions", Reconciler: reconcile.Func(c.reconcileGroup), Workers: 4,
		Start: func(ctx context.Context, enqueue reconcile.Enqueue) error {
			m.observe(ctx, func(d *definition) { enqueue(d.Spec.Group, 0) })
			return nil
		},
	}, {
		Name: "crd-finalizer", Reconciler: reconcile.Func(c.finalize), Workers: 4,
		Start: func(ctx context.Context, enqueue reconcile.Enqueue) error {
			m.observe(ctx, func(d *definition) {
				if d.terminating() {
					enqueue(d.Name, 0)
				}
			})
			return nil
		},
	}}
}

// updateStatus writes the changes that change makes to the definition. It does nothing if
// d is out of date, because the newer revision is reconciled next. A write of the status keeps the stored spec, so change
// only gets the schemas if they are known to be faulty.
func (c *controller) updateStatus(ctx context.Context, d *definition, change func(*apiextensionsv1.CustomResourceDefinition)) error {
	item, _, err := c.cfg.Store.Get(ctx, prefix+d.Name, store.ReadOptions{Stale: true})
	if errors.Is(err, store.ErrNotFound) || err == nil && item.Revision != d.revision {
		return nil
	}
	if !d.is(apiextensionsv1.NonStructuralSchema) {
		item.Value = protofield.Without(item.Value, fieldSpec, fieldVersions, fieldSchema)
	}
	crd := &apiextensionsv1.CustomResourceDefinition{}
	if err == nil {
		err = crd.Unmarshal(item.Value)
	}
	if err != nil {
		return fmt.Errorf("read the definition %s: %w", d.Name, err)
	}
	change(crd)
	if equality.Semantic.DeepEqual(&crd.Status, &d.Status) && len(crd.Finalizers) == len(d.Finalizers) {
		return nil
	}
	crd.ResourceVersion = strconv.FormatInt(item.Revision, 10)
	envelope := runtime.Unknown{APIVersion: apiextensionsv1.SchemeGroupVersion.String(), Kind: "CustomResourceDefinition"}
	if envelope.Raw, err = crd.Marshal(); err != nil {
		return err
	}
	body, err := envelope.Marshal()
	if err != nil {
		return err
	}
	return reconcile.IgnoreNotFound(c.client.Put().
		AbsPath("/apis", envelope.APIVersion, "customresourcedefinitions", d.Name, "status").Param("fieldManager", "kube-apiserver").
		SetHeader("Content-Type", runtime.ContentTypeProtobuf).SetHeader("Accept", runtime.ContentTypeProtobuf).
		Body(append([]byte("k8s\x00"), body...)).Do(ctx).Error())
}

// finalize deletes the objects of a terminating definition, and then removes its finalizer.
func (c *controller) finalize(ctx context.Context, name string) (reconcile.Result, error) {
	d, err := c.current(ctx, name)
	if err != nil || !d.terminating() || !apihelpers.CRDHasFinalizer(&d.CustomResourceDefinition, apiextensionsv1.CustomResourceCleanupFinalizer) {
		return reconcile.Result{}, err
	}
	ctx = store.WithReserve(ctx)
	report := func(done bool, reason, message string) error {
		return c.updateStatus(ctx, d, func(crd *apiextensionsv1.CustomResourceDefinition) {
			setCondition(crd, apiextensionsv1.Terminating, !done, reason, message)
			if done {
				apihelpers.CRDRemoveFinalizer(crd, apiextensionsv1.CustomResourceCleanupFinalizer)
			}
		})
	}
	switch state := apihelpers.FindCRDCondition(&d.CustomResourceDefinition, apiextensionsv1.Terminating); {
	case c.reserved[d.Spec.Group]:
		return reconcile.Result{}, report(true, "OverlappingBuiltInResource", "instances overlap with built-in resources in storage")
	case d.served == nil:
		return reconcile.Result{}, report(true, "NeverEstablished", "resource was never established")
	case state == nil || state.Reason == "InstanceDeletionPending":
		// This write also lets the creations finish that began before the deletion.
		return reconcile.Result{}, report(false, "InstanceDeletionInProgress", "CustomResource deletion is in progress")
	}
	left, err := c.deleteObjects(ctx, d)
	switch {
	case err != nil:
		// The text is constant, because each change of the status triggers the next attempt.
		return reconcile.Result{}, errors.Join(err, report(false, "InstanceDeletionFailed", "could not issue all deletes, see the server's log"))
	case left > 0:
		// Their finalizers are usually removed at once.
		wait := min(max(time.Since(d.DeletionTimestamp.Time)/4, 250*time.Millisecond), 5*time.Second)
		return reconcile.Result{RequeueAfter: wait}, report(false, "InstanceDeletionInProgress", "CustomResource deletion is in progress")
	}
	return reconcile.Result{}, report(true, "InstanceDeletionCompleted", "removed all instances")
}

// deleteObjects deletes the objects of a definition and returns how many still exist. Like upstream,
// it bypasses admission.
func (c *controller) deleteObjects(ctx context.Context, d *definition) (int64, error) {
	objects, ok := c.cfg.API().Registry().Store(d.resource())
	if !ok {
		return 0, fmt.Errorf("%s is not installed", d.Name)
	}
	for chunk := (registry.ListOptions{Limit: batchItems}); ; {
		list, err := objects.RemoveCollection(ctx, chunk, func(string) registry.Hooks { return registry.Hooks{} }, &metav1.DeleteOptions{})
		if err != nil {
			return 0, fmt.Errorf("delete the objects of %s: %w", d.Name, err)
		}
		if chunk.Continue = list.Continue; chunk.Continue == "" {
			return c.cfg.Store.Count(ctx, registry.KeyPrefix(d.resource()))
		}
	}
}
