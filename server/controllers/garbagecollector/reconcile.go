package garbagecollector

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/metadata"

	"skiff/internal/chans"
	"skiff/server/controllers/reconcile"
)

// syncTimeout is the maximum time for which an owner's deletion waits until all resources have been
// listed once and all of its dependents are known.
const syncTimeout = 30 * time.Second

// orphanGrace is how long a controller may take to notice that an owner is gone, and to stop creating dependents for it.
const orphanGrace = time.Minute

// Reconcile implements reconcile.Reconciler.
func (c *collector) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	n := c.graph.node(types.UID(key))
	if n == nil {
		return reconcile.Result{}, nil
	}
	if (n.orphan || n.foreground) && !c.hasSynced(ctx) {
		return reconcile.Result{RequeueAfter: 100 * time.Millisecond}, nil
	}
	var err error
	switch {
	case n.orphan:
		err = c.orphanDependents(ctx, n)
	case n.foreground:
		err = c.finishForeground(ctx, n)
	case n.deleting:
	default:
		err = c.attemptToDelete(ctx, n)
	}
	var unknown *unknownKindError
	switch {
	case errors.As(err, &unknown):
		// The kind may never exist. If it is defined later, discovery enqueues the object.
		return reconcile.Result{RequeueAfter: 10 * time.Minute}, nil
	case apierrors.IsNotFound(err):
		return reconcile.Result{}, nil // n was deleted; its watch event follows
	}
	return reconcile.Result{}, err
}

func (c *collector) hasSynced(ctx context.Context) bool {
	firsts, _ := c.Usage.Poll(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.resources == nil {
		return false
	}
	if firsts > c.firsts { // a dependent may be the first object of its resource
		chans.Notify(c.used)
		return false
	}
	for _, m := range c.monitors {
		if !m.synced.Load() && c.Clock.Since(m.started) <= syncTimeout {
			return false
		}
	}
	return true
}

func (c *collector) client(n *node) metadata.ResourceInterface {
	if n.namespace == "" {
		return c.Metadata.Resource(n.gvr)
	}
	return c.Metadata.Resource(n.gvr).Namespace(n.namespace)
}

// getLive reads the object from the API. It returns a NotFound error if the object was deleted,
// even if another object has the same name.
func (c *collector) getLive(ctx context.Context, n *node) (*metav1.PartialObjectMetadata, error) {
	o, err := c.client(n).Get(ctx, n.name, metav1.GetOptions{})
	if err == nil && o.UID != n.uid {
		err = apierrors.NewNotFound(n.gvr.GroupResource(), n.name)
	}
	return o, err
}

// orphanDependents removes n from the owner references of its dependents and then removes its
// finalizer.
func (c *collector) orphanDependents(ctx context.Context, n *node) error {
	var errs []error
	for _, d := range c.graph.dependentsOf(n) {
		if !c.mayOrphan(n, d) {
			continue
		}
		if err := c.dropOwners(ctx, d, map[types.UID]bool{n.uid: true}); reconcile.IsUnserved(err) {
			errs = append(errs, fmt.Errorf("orphaning %s failed: its version is no longer served", d))
		} else if err != nil && !apierrors.IsNotFound(err) {
			errs = append(errs, fmt.Errorf("orphaning %s failed: %w", d, err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return c.dropFinalizer(ctx, n, metav1.FinalizerOrphanDependents)
}

// finishForeground removes the finalizer of n if no dependent blocks its deletion any more.
// Otherwise, it deletes the blocking dependents.
func (c *collector) finishForeground(ctx context.Context, n *node) error {
	waits := false
	var errs []error
	for _, d := range c.graph.dependentsOf(n) {
		if !slices.ContainsFunc(d.owners, func(r metav1.OwnerReference) bool { return r.UID == n.uid && blocks(r) }) {
			continue
		}
		waits = true
		if !d.deleting {
			// The dependent is also enqueued itself. Deleting it here as well continues the
			// deletion if its last attempt failed.
			if err := c.attemptToDelete(ctx, d); err != nil && !apierrors.IsNotFound(err) {
				errs = append(errs, err)
			}
		}
	}
	if waits {
		return errors.Join(errs...) // the deletion of each dependent enqueues n again
	}
	return c.dropFinalizer(ctx, n, metav1.FinalizerDeleteDependents)
}

// attemptToDelete deletes n if none of its owners is left. Otherwise, it removes references to
// owners that are gone or that wait for n to be deleted.
func (c *collector) attemptToDelete(ctx context.Context, n *node) error {
	if n.deleting || c.ownersCached(n) {
		return nil
	}
	latest, err := c.getLive(ctx, n)
	if err != nil {
		return err
	}
	if latest.DeletionTimestamp != nil || len(latest.OwnerReferences) == 0 {
		return nil
	}
	solid, rest, waiting, err := c.classify(ctx, n, latest.OwnerReferences)
	if err != nil {
		return err
	}
	switch late := c.orphanedBy(latest); {
	case len(late) > 0:
		return c.patchOwners(ctx, n, latest, late)
	case solid && len(rest) == 0:
		return nil
	case solid:
		return c.patchOwners(ctx, n, latest, rest)
	case waiting && len(c.graph.dependentsOf(n)) > 0:
		return c.deleteInForeground(ctx, n, latest)
	}
	policy := metav1.DeletePropagationBackground
	switch {
	case slices.Contains(latest.Finalizers, metav1.FinalizerOrphanDependents):
		policy = metav1.DeletePropagationOrphan
	case slices.Contains(latest.Finalizers, metav1.FinalizerDeleteDependents):
		policy = metav1.DeletePropagationForeground
	}
	return c.delete(ctx, n, latest, policy)
}

// orphanedBy returns the owners that should have orphaned a dependent. The watches of different resources do not keep
// step, so an owner can be gone before the graph has a dependent that was created just before its deletion. And its
// controller may be in the middle of creating more.
func (c *collector) orphanedBy(dependent *metav1.PartialObjectMetadata) map[types.UID]bool {
	owners := map[types.UID]bool{}
	for _, r := range dependent.OwnerReferences {
		if gone, ok := c.orphaned.Get(identityOf(r)); ok && dependent.CreationTimestamp.Sub(gone.(time.Time)) < orphanGrace {
			owners[r.UID] = true
		}
	}
	return owners
}

// deleteInForeground deletes n after its dependents. If one of them waits for its own dependents,
// there may be a cycle, so n stops blocking its owners.
func (c *collector) deleteInForeground(ctx context.Context, n *node, latest *metav1.PartialObjectMetadata) error {
	if slices.ContainsFunc(c.graph.dependentsOf(n), func(d *node) bool { return d.foreground }) {
		refs := cloneRefs(latest.OwnerReferences)
		for i := range refs {
			refs[i].BlockOwnerDeletion = new(false)
		}
		updated, err := c.patchRefs(ctx, n, latest, refs)
		if err != nil {
			return err
		}
		latest = updated
	}
	return c.delete(ctx, n, latest, metav1.DeletePropagationForeground)
}

func (c *collector) delete(ctx context.Context, n *node, latest *metav1.PartialObjectMetadata, policy metav1.DeletionPropagation) error {
	return c.client(n).Delete(ctx, n.name, metav1.DeleteOptions{
		Preconditions:     &metav1.Preconditions{UID: &n.uid, ResourceVersion: &latest.ResourceVersion},
		PropagationPolicy: &policy,
	})
}

// ownersCached reports whether all owners are in shared caches and none of them waits for its
// dependents. This is the usual case and requires no API request.
func (c *collector) ownersCached(n *node) bool {
	for _, r := range n.owners {
		res, err := c.resourceOf(r)
		if err != nil || c.Shared[res.gvr] == nil {
			return false
		}
		key := r.Name
		if res.namespaced {
			key = n.namespace + "/" + r.Name
		}
		obj, ok, err := c.Shared[res.gvr].GetIndexer().GetByKey(key)
		if err != nil || !ok {
			return false
		}
		o, ok := obj.(metav1.Object)
		if !ok || o.GetUID() != r.UID || waitsForDependents(o) {
			return false
		}
	}
	return true
}

func waitsForDependents(o metav1.Object) bool {
	return o.GetDeletionTimestamp() != nil && slices.Contains(o.GetFinalizers(), metav1.FinalizerDeleteDependents)
}

// classify reads the owners. solid reports whether one of them exists and does not wait for n. rest
// contains the UIDs of all others, and waiting reports whether one of these waits for its
// dependents to be deleted.
func (c *collector) classify(ctx context.Context, n *node, refs []metav1.OwnerReference) (solid bool, rest map[types.UID]bool, waiting bool, err error) {
	rest = map[types.UID]bool{}
	for _, r := range refs {
		owner, err := c.owner(ctx, n, r)
		switch {
		case err != nil:
			return false, nil, false, err
		case owner == nil:
			rest[r.UID] = true
		case waitsForDependents(owner):
			rest[r.UID] = true
			waiting = true
		default:
			solid = true
		}
	}
	return solid, rest, waiting, nil
}

// owner returns the object that r refers to, or nil if it does not exist.
func (c *collector) owner(ctx context.Context, n *node, r metav1.OwnerReference) (metav1.Object, error) {
	if c.graph.isAbsent(identityOf(r)) {
		return nil, nil
	}
	res, err := c.resourceOf(r)
	if err != nil {
		return nil, err
	}
	if res.namespaced && n.namespace == "" {
		c.Events.Eventf(c.reference(n), corev1.EventTypeWarning, "OwnerRefInvalidNamespace",
			"ownerRef %s does not exist in namespace %q", describe(r, ""), "")
		return nil, &unknownKindError{r}
	}
	client := metadata.ResourceInterface(c.Metadata.Resource(res.gvr))
	if res.namespaced {
		client = c.Metadata.Resource(res.gvr).Namespace(n.namespace)
	}
	if !reconcile.IsAddressable(n.namespace, r.Name) {
		return nil, nil // no object has such a name
	}
	o, err := client.Get(ctx, r.Name, metav1.GetOptions{})
	switch {
	case reconcile.IsUnserved(err):
		return nil, &unknownKindError{r}
	case apierrors.IsNotFound(err) || err == nil && o.UID != r.UID:
		return nil, nil
	case err != nil:
		return nil, err
	}
	return o, nil
}

// unknownKindError means that an owner cannot be looked up because its kind is unknown.
type unknownKindError struct{ ref metav1.OwnerReference }

func (u *unknownKindError) Error() string {
	return fmt.Sprintf("owner %s %s can't be resolved", u.ref.APIVersion, u.ref.Kind)
}

func (c *collector) resourceOf(r metav1.OwnerReference) (resource, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	res, ok := c.kinds[schema.FromAPIVersionAndKind(r.APIVersion, r.Kind)]
	if !ok {
		return resource{}, &unknownKindError{r}
	}
	return res, nil
}

// reportInvalidNamespace records an event because d refers to an owner in another namespace.
func (c *collector) reportInvalidNamespace(d *node, owner metav1.Object) {
	for _, r := range d.owners {
		if r.UID == owner.GetUID() {
			c.Events.Eventf(c.reference(d), corev1.EventTypeWarning, "OwnerRefInvalidNamespace",
				"ownerRef %s does not exist in namespace %q", describe(r, owner.GetNamespace()), d.namespace)
		}
	}
}

func describe(r metav1.OwnerReference, namespace string) string {
	return fmt.Sprintf("[%s/%s, namespace: %s, name: %s, uid: %s]", r.APIVersion, r.Kind, namespace, r.Name, r.UID)
}

func (n *node) String() string { return n.gvr.Resource + " " + n.namespace + "/" + n.name }

func (c *collector) reference(n *node) *corev1.ObjectReference {
	c.mu.Lock()
	defer c.mu.Unlock()
	return &corev1.ObjectReference{
		APIVersion: n.gvr.GroupVersion().String(), Kind: c.resources[n.gvr].kind.Kind,
		Namespace: n.namespace, Name: n.name, UID: n.uid,
	}
}

// dropOwners removes owners from n's references.
func (c *collector) dropOwners(ctx context.Context, n *node, drop map[types.UID]bool) error {
	latest, err := c.getLive(ctx, n)
	if err != nil {
		return err
	}
	return c.patchOwners(ctx, n, latest, drop)
}

func (c *collector) patchOwners(ctx context.Context, n *node, latest *metav1.PartialObjectMetadata, drop map[types.UID]bool) error {
	refs := []metav1.OwnerReference{}
	for _, r := range latest.OwnerReferences {
		if !drop[r.UID] {
			refs = append(refs, r)
		}
	}
	if len(refs) == len(latest.OwnerReferences) {
		return nil
	}
	_, err := c.patchRefs(ctx, n, latest, refs)
	return err
}

func (c *collector) patchRefs(ctx context.Context, n *node, latest *metav1.PartialObjectMetadata, refs []metav1.OwnerReference) (*metav1.PartialObjectMetadata, error) {
	return c.patch(ctx, n, map[string]any{"resourceVersion": latest.ResourceVersion, "uid": latest.UID, "ownerReferences": refs})
}

// dropFinalizer removes one of the collector's finalizers from n.
func (c *collector) dropFinalizer(ctx context.Context, n *node, finalizer string) error {
	latest, err := c.getLive(ctx, n)
	if err != nil {
		return err
	}
	rest := slices.DeleteFunc(slices.Clone(latest.Finalizers), func(f string) bool { return f == finalizer })
	if len(rest) == len(latest.Finalizers) {
		return nil
	}
	if finalizer == metav1.FinalizerOrphanDependents && latest.DeletionTimestamp != nil {
		c.orphaned.Add(identity{n.gvr.Group, n.uid}, c.Clock.Now())
	}
	_, err = c.patch(ctx, n, map[string]any{"resourceVersion": latest.ResourceVersion, "uid": latest.UID, "finalizers": rest})
	return err
}

// patch sends a JSON merge patch of the metadata, which all kinds support.
func (c *collector) patch(ctx context.Context, n *node, meta map[string]any) (*metav1.PartialObjectMetadata, error) {
	b, err := json.Marshal(map[string]any{"metadata": meta})
	if err != nil {
		return nil, err
	}
	return c.client(n).Patch(ctx, n.name, types.MergePatchType, b, metav1.PatchOptions{})
}
