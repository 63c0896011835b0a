package helm

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"

	"skiff/internal/helmchart"
)

const (
	releaseNameAnnotation      = "meta.helm.sh/release-name"
	releaseNamespaceAnnotation = "meta.helm.sh/release-namespace"
	hookAnnotation             = "helm.sh/hook"
	// adoptedAnnotation marks an object that existed before a release took it over.
	adoptedAnnotation = "skiff/adopted-by-release"
)

// dataKinds are the kinds whose deletion destroys data that no chart can bring back.
var dataKinds = []string{
	"PersistentVolumeClaim", "PersistentVolume", "Namespace", "CustomResourceDefinition.apiextensions.k8s.io",
	"VolumeSnapshot.snapshot.storage.k8s.io", "VolumeSnapshotContent.snapshot.storage.k8s.io",
}

// whyKeep returns why an object must not be deleted, "" if it may be. owners is the result of dataOwners.
func (c *cluster) whyKeep(o *unstructured.Unstructured, hook bool, owners map[types.UID]bool) string {
	kind := o.GroupVersionKind().GroupKind().String()
	whenDeleted, _, _ := unstructured.NestedString(o.Object, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted")
	switch {
	case mayPrune(o) || o.GetDeletionTimestamp() != nil:
		return ""
	case o.GetAnnotations()[helmchart.PruneAnnotation] != "":
		return "its annotation " + helmchart.PruneAnnotation + " says so"
	case slices.Contains(dataKinds, kind):
		return "it can hold data"
	case owners[o.GetUID()], kind == "StatefulSet.apps" && whenDeleted == "Delete":
		return "data would be deleted with it"
	case hook && (kind == "Job.batch" || kind == "Pod"):
		return "" // the hook would not run otherwise
	case hook && !isSetByHelm(o, hookAnnotation), !hook && c.isAdopted(o):
		return "the release did not create it"
	}
	return ""
}

func mayPrune(o metav1.Object) bool { return o.GetAnnotations()[helmchart.PruneAnnotation] == "true" }

// isAdopted also goes by an object's age, because older versions of Skiff did not mark what they adopted.
func (c *cluster) isAdopted(o metav1.Object) bool {
	_, marked := o.GetAnnotations()[adoptedAnnotation]
	return marked || c.release.TakeOwnership && o.GetCreationTimestamp().Unix() < c.records.installed.Unix()
}

// owns reports whether an object names the release as its owner.
func (c *cluster) owns(o metav1.Object) bool {
	annotations := o.GetAnnotations()
	return annotations[releaseNameAnnotation] == c.release.Name && annotations[releaseNamespaceAnnotation] == c.release.Namespace
}

// isSetByHelm reports whether an annotation comes from Helm, or a program that contains it. People also set
// those of a release, to hand an object over to it.
func isSetByHelm(o metav1.Object, annotation string) bool {
	return slices.ContainsFunc(o.GetManagedFields(), func(f metav1.ManagedFieldsEntry) bool {
		return strings.Contains(f.Manager, "helm") && strings.Contains(f.FieldsV1.String(), `"f:`+annotation+`"`)
	})
}

// dataOwners returns the objects whose deletion makes the garbage collector delete claims, volumes or namespaces.
func (c *cluster) dataOwners(ctx context.Context) (map[types.UID]bool, error) {
	client, err := metadata.NewForConfig(c.config)
	if err != nil {
		return nil, err
	}
	var owned []metav1.PartialObjectMetadata
	for _, resource := range []string{"persistentvolumeclaims", "persistentvolumes", "namespaces"} {
		list, err := client.Resource(corev1.SchemeGroupVersion.WithResource(resource)).List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", resource, err)
		}
		owned = append(owned, slices.DeleteFunc(list.Items, func(o metav1.PartialObjectMetadata) bool { return mayPrune(&o) })...)
	}
	owners := map[types.UID]bool{}
	for i := 0; i < len(owned); i++ {
		for _, ref := range owned[i].OwnerReferences {
			ephemeral := ref.APIVersion == "v1" && ref.Kind == "Pod" && strings.HasPrefix(owned[i].Name, ref.Name+"-")
			if owners[ref.UID] || ephemeral {
				continue
			}
			owners[ref.UID] = true
			owner, err := c.owner(ctx, client, owned[i].Namespace, ref)
			if err == nil {
				owned = append(owned, *owner)
			} else if !apierrors.IsNotFound(err) && !apierrors.IsMethodNotSupported(err) && !meta.IsNoMatchError(err) {
				return nil, fmt.Errorf("read %s %s, which owns data: %w", ref.Kind, ref.Name, err)
			}
		}
	}
	return owners, nil
}

func (c *cluster) owner(ctx context.Context, client metadata.Interface, namespace string, ref metav1.OwnerReference) (*metav1.PartialObjectMetadata, error) {
	mapping, err := c.mapper.RESTMapping(schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind).GroupKind())
	if err != nil {
		return nil, err
	}
	if mapping.Scope.Name() == meta.RESTScopeNameRoot {
		namespace = ""
	}
	// Tenants write these references. One that cannot be the name of an object must not block all releases.
	if namespace == "" && mapping.Scope.Name() != meta.RESTScopeNameRoot || len(rest.IsValidPathSegmentName(ref.Name)) > 0 {
		return nil, apierrors.NewNotFound(mapping.Resource.GroupResource(), ref.Name)
	}
	return client.Resource(mapping.Resource).Namespace(namespace).Get(ctx, ref.Name, metav1.GetOptions{})
}
