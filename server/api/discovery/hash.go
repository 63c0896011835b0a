package discovery

import (
	"crypto/sha256"
	"encoding/base64"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/registry"
)

// hashes returns the storageVersionHash of each stored resource. Storage migrators use it to detect
// a new storage version (KEP-2343).
func hashes(resources []*registry.Resource) map[schema.GroupResource]string {
	out := map[schema.GroupResource]string{}
	for _, r := range resources {
		if v := r.Storage(); v != nil && r.Create == nil {
			out[r.GroupResource()] = hash(schema.GroupVersionKind{Group: r.Group, Version: v.Name, Kind: r.Kind})
		}
	}
	for _, r := range resources {
		if r.StoredAs != nil {
			out[r.GroupResource()] = out[*r.StoredAs]
		}
	}
	return out
}

// hash returns the first eight bytes of a SHA-256 in base64, the same as upstream.
func hash(gvk schema.GroupVersionKind) string {
	sum := sha256.Sum256([]byte(gvk.Group + "/" + gvk.Version + "/" + gvk.Kind))
	return base64.StdEncoding.EncodeToString(sum[:8])
}
