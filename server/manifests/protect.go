package manifests

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/helmchart"
)

// annotationPrune allows ("true") or forbids ("false") that an object is deleted when it is in no file any more.
const annotationPrune = helmchart.PruneAnnotation

var (
	claimKind     = schema.GroupKind{Kind: "PersistentVolumeClaim"}
	namespaceKind = schema.GroupKind{Kind: "Namespace"}
)

// protected are the kinds whose deletion destroys data, each with the reason for keeping an object.
var protected = map[schema.GroupKind]string{
	claimKind:                  "it has a volume",
	{Kind: "PersistentVolume"}: "it is a volume",
	namespaceKind:              "everything in it would be deleted",
	definitionKind:             "all objects of its kind would be deleted",
	{Group: "snapshot.storage.k8s.io", Kind: "VolumeSnapshot"}:        "it is a snapshot",
	{Group: "snapshot.storage.k8s.io", Kind: "VolumeSnapshotContent"}: "it is a snapshot",
}

func mayPrune(o metav1.Object) bool { return o.GetAnnotations()[annotationPrune] == "true" }

// reasonToKeep returns why an object must not be pruned, "" if it may be.
func (p *syncState) reasonToKeep(ctx context.Context, id identity, live *unstructured.Unstructured) (string, error) {
	annotations := live.GetAnnotations()
	whenDeleted, _, _ := unstructured.NestedString(live.Object, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted")
	switch {
	case mayPrune(live):
	case annotations[annotationPrune] != "":
		return "it is annotated " + annotationPrune + "=" + annotations[annotationPrune], nil
	case protected[id.GroupKind] != "":
		return protected[id.GroupKind], nil
	case annotations[annotationCreated] == "":
		return "it is not known to have been created from the file", nil
	case whenDeleted == "Delete": // its controller may not have made it their owner yet
		return "its claims would be deleted", nil
	}
	if p.cascades == nil {
		found, err := findCascades(ctx, p.objects)
		if err != nil {
			return "", fmt.Errorf("find out what else would be deleted: %w", err)
		}
		p.cascades = found
	}
	if victim, ok := p.cascades[id]; ok {
		return victim.String() + " would be deleted with it", nil
	}
	return "", nil
}

// cascades has, for each object whose deletion would take a protected one along, the first of those.
type cascades map[identity]identity

func findCascades(ctx context.Context, o objects) (cascades, error) {
	c := cascades{}
	for _, kind := range slices.SortedFunc(maps.Keys(protected), func(a, b schema.GroupKind) int { return strings.Compare(a.Kind, b.Kind) }) {
		m, err := o.kinds.find(kind)
		if errors.Is(err, errUnserved) {
			continue
		} else if err != nil {
			return nil, err
		}
		// Definitions are large, so only a few are read at a time.
		for options := (metav1.ListOptions{Limit: 20}); ; {
			list, err := o.client.Resource(m.Resource).List(ctx, options)
			for i := 0; err == nil && i < len(list.Items); i++ {
				if item := &list.Items[i]; !mayPrune(item) && !isEphemeral(kind, item) {
					err = c.addOwners(ctx, o, item, identity{kind, item.GetNamespace(), item.GetName()})
				}
			}
			if err != nil {
				return nil, err
			}
			if options.Continue = list.GetContinue(); options.Continue == "" {
				break
			}
		}
	}
	return c, nil
}

// isEphemeral reports whether an object is the claim of a generic ephemeral volume, which ends with its pod in any case.
func isEphemeral(kind schema.GroupKind, o metav1.Object) bool {
	pod := metav1.GetControllerOf(o)
	return kind == claimKind && pod != nil && pod.APIVersion == "v1" && pod.Kind == "Pod" && strings.HasPrefix(o.GetName(), pod.Name+"-")
}

// addOwners adds everything whose deletion deletes child: its namespace, its owners and their definitions, and so on.
func (c cascades) addOwners(ctx context.Context, o objects, child metav1.Object, victim identity) error {
	if child.GetNamespace() != "" {
		c.add(identity{GroupKind: namespaceKind, name: child.GetNamespace()}, victim)
	}
	for _, ref := range child.GetOwnerReferences() {
		id := identity{GroupKind: schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind).GroupKind(), name: ref.Name}
		m, err := o.kinds.find(id.GroupKind)
		if errors.Is(err, errUnserved) {
			continue
		} else if err != nil {
			return err
		}
		if m.Scope.Name() == meta.RESTScopeNameNamespace {
			id.namespace = child.GetNamespace()
		}
		// Tenants write these references, and one to a name or kind that no object can have must not stop the pruning.
		if _, visited := c[id]; visited || len(content.IsPathSegmentName(id.name)) > 0 {
			continue
		}
		owner, _, err := o.get(ctx, id)
		if err == nil && owner != nil && owner.GetUID() == ref.UID {
			c.add(id, victim)
			c.add(identity{GroupKind: definitionKind, name: m.Resource.GroupResource().String()}, victim)
			err = c.addOwners(ctx, o, owner, victim)
		}
		if err != nil && !apierrors.IsMethodNotSupported(err) {
			return err
		}
	}
	return nil
}

func (c cascades) add(id, victim identity) {
	if _, ok := c[id]; !ok {
		c[id] = victim
	}
}
