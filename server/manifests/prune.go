package manifests

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"skiff/internal/kube/prune"
	"skiff/server/controllers/reconcile"
)

// objects reads objects of any kind.
type objects struct {
	client dynamic.Interface
	kinds  *kinds
}

// mapping is a prune.Mapping.
func (o objects) mapping(kind schema.GroupKind) (*meta.RESTMapping, error) {
	m, err := o.kinds.find(kind)
	if errors.Is(err, errUnserved) {
		return nil, nil
	}
	return m, err
}

// get returns an object and the client for it, nil if there is no such object.
func (o objects) get(ctx context.Context, id identity) (*unstructured.Unstructured, dynamic.ResourceInterface, error) {
	m, err := o.mapping(id.GroupKind)
	if m == nil {
		return nil, nil, err // without an error, the objects were deleted with their kind
	}
	client := resource(o.client, m.Resource, id.namespace)
	live, err := client.Get(ctx, id.name, metav1.GetOptions{})
	if err != nil {
		return nil, nil, reconcile.IgnoreNotFound(err)
	}
	return live, client, nil
}

// whyKeep returns why an object must not be pruned, "" if it may be.
func (p *syncState) whyKeep(ctx context.Context, live *unstructured.Unstructured) (string, error) {
	if p.guard == nil {
		p.guard = prune.NewGuard(p.objects.client, p.objects.mapping)
	}
	adopted := ""
	if live.GetAnnotations()[annotationCreated] == "" {
		adopted = "it is not known to have been created from the file"
	}
	return p.guard.WhyKeep(ctx, live, adopted)
}

// prune deletes an object that is in no file any more, or leaves it behind. It does nothing with one that
// somebody has recreated or has taken the annotation from.
func (p *syncState) prune(ctx context.Context, rm removal) error {
	live, client, err := p.objects.get(ctx, rm.identity)
	if err != nil || live == nil || live.GetAnnotations()[annotationFile] == "" || live.GetDeletionTimestamp() != nil {
		return err
	}
	reason, err := p.whyKeep(ctx, live)
	if err != nil {
		return err
	}
	if reason == "" {
		err = client.Delete(ctx, rm.name, metav1.DeleteOptions{
			PropagationPolicy: new(metav1.DeletePropagationBackground), Preconditions: metav1.NewUIDPreconditions(string(live.GetUID())),
		})
		if err == nil {
			p.count(rm.file).removed++
		}
		if !apierrors.IsForbidden(err) {
			return reconcile.IgnoreNotFound(err)
		}
		reason = "its deletion is forbidden"
	}
	rec := p.recordOf(rm.file)
	rec.forgetLeft(func(l leftObject) bool { return l.Object == rm.identity })
	rec.Left = append(rec.Left, leftObject{rm.identity, live.GetUID(), reason})
	if err := rec.save(ctx, p.Set, rec.Objects); err != nil {
		return err
	}
	p.Logger.Info("object left behind", "file", rm.file, "object", rm.identity.String(), "reason", reason)
	// The annotation makes the dashboard warn that the file overwrites changes. Nothing else depends on this.
	_, _ = client.Patch(ctx, rm.name, types.MergePatchType, fmt.Appendf(nil, `{"metadata":{"annotations":{%q:null}}}`, annotationFile), metav1.PatchOptions{FieldManager: fieldManager})
	return nil
}
