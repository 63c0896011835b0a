package reconcile

import (
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
)

// IsAddressable reports whether a namespace and a name are single elements of a path. The metadata
// client does not check that, so a name with "../" from an owner reference or an aggregated API
// server would direct a controller's request to any other path.
func IsAddressable(namespace, name string) bool {
	return len(content.IsPathSegmentName(namespace)) == 0 && len(content.IsPathSegmentName(name)) == 0
}

// Named returns the options of a list that stands for a get, which many of upstream's roles do not allow.
func Named(name string) metav1.ListOptions {
	return metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, name).String()}
}
