package helm

import (
	"context"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"skiff/internal/kube/prune"
)

const (
	releaseNameAnnotation      = "meta.helm.sh/release-name"
	releaseNamespaceAnnotation = "meta.helm.sh/release-namespace"
	hookAnnotation             = "helm.sh/hook"
	// adoptedAnnotation marks an object that existed before a release took it over.
	adoptedAnnotation = "skiff/adopted-by-release"
)

// whyKeep returns why an object must not be deleted, "" if it may be.
func (c *cluster) whyKeep(guard *prune.Guard, o *unstructured.Unstructured, hook bool) (string, error) {
	if o.GetDeletionTimestamp() != nil {
		return "", nil
	}
	adopted := ""
	switch kind := o.GroupVersionKind().GroupKind().String(); {
	case hook && (kind == "Job.batch" || kind == "Pod"): // the hook would not run otherwise
	case hook && !isSetByHelm(o, hookAnnotation), !hook && c.isAdopted(o):
		adopted = "the release did not create it"
	}
	return guard.WhyKeep(context.Background(), o, adopted)
}

func (c *cluster) newGuard() (*prune.Guard, error) {
	client, err := dynamic.NewForConfig(c.config)
	if err != nil {
		return nil, err
	}
	return prune.NewGuard(client, func(kind schema.GroupKind) (*meta.RESTMapping, error) {
		m, err := c.mapper.RESTMapping(kind)
		if meta.IsNoMatchError(err) {
			return nil, nil
		}
		return m, err
	}), nil
}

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
