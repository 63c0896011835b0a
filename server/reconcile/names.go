package reconcile

import "k8s.io/apimachinery/pkg/api/validate/content"

// IsAddressable reports whether a namespace and a name are single elements of a path. The metadata
// client does not check that, so a name with "../" from an owner reference or an aggregated API
// server would direct a controller's request to any other path.
func IsAddressable(namespace, name string) bool {
	return len(content.IsPathSegmentName(namespace)) == 0 && len(content.IsPathSegmentName(name)) == 0
}
