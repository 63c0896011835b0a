// Package prune decides which objects Skiff may delete by itself, because a manifest or a Helm release no longer has
// them. Only a person deletes data, what would take data along, and what Skiff has not created.
//
//	guard := prune.NewGuard(client, mapping)
//	reason, err := guard.WhyKeep(ctx, object, "")
package prune

import (
	"context"
	"fmt"
	"path"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"skiff/internal/protocol/volumeapi"
)

// Annotation with the value "true" allows the deletion of an object that can hold data, or was adopted. Other values
// forbid that of any object.
const Annotation = "skiff/prune"

var (
	claimKind      = schema.GroupKind{Kind: "PersistentVolumeClaim"}
	namespaceKind  = schema.GroupKind{Kind: "Namespace"}
	definitionKind = schema.GroupKind{Group: "apiextensions.k8s.io", Kind: "CustomResourceDefinition"}
)

// protected are the kinds whose deletion destroys data, each with the reason for keeping an object.
var protected = []struct {
	kind   schema.GroupKind
	reason string
}{
	{claimKind, "it has a volume"},
	{schema.GroupKind{Kind: "PersistentVolume"}, "it is a volume"},
	{schema.GroupKind{Group: "snapshot.storage.k8s.io", Kind: "VolumeSnapshot"}, "it is a snapshot"},
	{schema.GroupKind{Group: "snapshot.storage.k8s.io", Kind: "VolumeSnapshotContent"}, "it is a snapshot"},
	{namespaceKind, "everything in it would be deleted"},
	{definitionKind, "all objects of its kind would be deleted"},
}

// Mapping returns the resource of a kind, nil if it is not served.
type Mapping func(schema.GroupKind) (*meta.RESTMapping, error)

// Guard checks the objects of one pass. It reads the protected objects of the cluster once, when it needs them.
type Guard struct {
	client  dynamic.Interface
	mapping Mapping
	// victims has, for each object whose deletion would take a protected one along, the first of those.
	victims map[object]object
}

// NewGuard returns a Guard.
func NewGuard(client dynamic.Interface, mapping Mapping) *Guard {
	return &Guard{client: client, mapping: mapping}
}

type object struct {
	kind            schema.GroupKind
	namespace, name string
}

func objectOf(o *unstructured.Unstructured) object {
	return object{o.GroupVersionKind().GroupKind(), o.GetNamespace(), o.GetName()}
}

func isAllowed(o metav1.Object) bool { return o.GetAnnotations()[Annotation] == "true" }

// WhyKeep returns why an object of the cluster must not be deleted, "" if it may be. adopted is that reason if the
// caller has not created the object, otherwise "".
func (g *Guard) WhyKeep(ctx context.Context, live *unstructured.Unstructured, adopted string) (string, error) {
	if reason := ownReason(live, adopted); reason != "" && !isAllowed(live) {
		return reason, nil
	}
	if g.victims == nil {
		g.victims = map[object]object{}
		if err := g.findVictims(ctx); err != nil {
			g.victims = nil
			return "", fmt.Errorf("find out what else would be deleted: %w", err)
		}
	}
	if v, ok := g.victims[objectOf(live)]; ok {
		return fmt.Sprintf("%s %s would be deleted with it", v.kind, path.Join(v.namespace, v.name)), nil
	}
	return "", nil
}

// ownReason returns the reason for keeping an object that follows from the object itself.
func ownReason(live *unstructured.Unstructured, adopted string) string {
	if value := live.GetAnnotations()[Annotation]; value != "" {
		return "it is annotated " + Annotation + "=" + value
	}
	for _, p := range protected {
		if p.kind == objectOf(live).kind {
			return p.reason
		}
	}
	// A StatefulSet's controller may not have made it the owner of its claims yet.
	if whenDeleted, _, _ := unstructured.NestedString(live.Object, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted"); whenDeleted == "Delete" && adopted == "" {
		return "its PVCs would be deleted"
	}
	return adopted
}

func (g *Guard) findVictims(ctx context.Context) error {
	for _, p := range protected {
		m, err := g.mapping(p.kind)
		// Definitions are large, so only a few are read at a time.
		for options := (metav1.ListOptions{Limit: 20}); err == nil && m != nil; {
			var list *unstructured.UnstructuredList
			if list, err = g.client.Resource(m.Resource).List(ctx, options); err != nil {
				break
			}
			for i := 0; err == nil && i < len(list.Items); i++ {
				if o := &list.Items[i]; !isAllowed(o) && (p.kind != claimKind || !volumeapi.IsEphemeral(o)) {
					err = g.addOwners(ctx, o, object{p.kind, o.GetNamespace(), o.GetName()})
				}
			}
			if options.Continue = list.GetContinue(); options.Continue == "" {
				break
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addOwners adds everything whose deletion deletes child: its namespace, its owners and their definitions, and so on.
func (g *Guard) addOwners(ctx context.Context, child metav1.Object, victim object) error {
	if child.GetNamespace() != "" {
		g.add(object{kind: namespaceKind, name: child.GetNamespace()}, victim)
	}
	for _, ref := range child.GetOwnerReferences() {
		if err := g.addOwner(ctx, child.GetNamespace(), ref, victim); err != nil {
			return err
		}
	}
	return nil
}

// addOwner ignores a reference to a name or kind that no object can have. Tenants write them, and must not stop all pruning.
func (g *Guard) addOwner(ctx context.Context, namespace string, ref metav1.OwnerReference, victim object) error {
	id := object{kind: schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind).GroupKind(), name: ref.Name}
	m, err := g.mapping(id.kind)
	if m == nil {
		return err
	}
	namespaced := m.Scope.Name() == meta.RESTScopeNameNamespace
	if namespaced {
		id.namespace = namespace
	}
	if _, visited := g.victims[id]; visited || namespaced && namespace == "" || len(content.IsPathSegmentName(id.name)) > 0 {
		return nil
	}
	owner, err := g.client.Resource(m.Resource).Namespace(id.namespace).Get(ctx, id.name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err), apierrors.IsMethodNotSupported(err), err == nil && owner.GetUID() != ref.UID:
		return nil
	case err != nil:
		return err
	}
	g.add(id, victim)
	g.add(object{kind: definitionKind, name: m.Resource.GroupResource().String()}, victim)
	return g.addOwners(ctx, owner, victim)
}

func (g *Guard) add(id, victim object) {
	if _, ok := g.victims[id]; !ok {
		g.victims[id] = victim
	}
}
