package encryption

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"skiff/internal/nearest"
	"skiff/server/registry"
	"skiff/server/registry/builtin"
)

// CheckResources returns an error for each name that does not match a stored resource. The names
// have the format of upstream's EncryptionConfiguration: RESOURCE, RESOURCE.GROUP, *.GROUP, *. for
// the core group, and *.* for everything.
func CheckResources(names []string) (errs []error) {
	if len(names) == 0 {
		return nil // avoid building the table
	}
	table := builtin.Resources(builtin.Deps{})
	for _, name := range names {
		if !encryptable(table, name) {
			errs = append(errs, fmt.Errorf("encryption-resources: there is no stored resource %q%s; `skiff kubectl api-resources -o name` lists the names", name, meantResource(table, name)))
		}
	}
	return errs
}

func encryptable(table []*registry.Resource, name string) bool {
	resource, group, dotted := strings.Cut(name, ".")
	if name == "*.*" {
		return true
	}
	if resource == "*" && !dotted {
		return false
	}
	builtIn := false
	for _, r := range table {
		if r.Group != group {
			continue
		}
		if builtIn = true; hasObjects(r) && (resource == "*" || resource == r.Plural) {
			return true
		}
	}
	// Other groups belong to custom resources, which may not be defined yet. Their names contain a
	// dot.
	return !builtIn && strings.Contains(group, ".") && len(validation.IsDNS1123Subdomain(group)) == 0 &&
		(resource == "*" || len(validation.IsDNS1035Label(resource)) == 0)
}

// hasObjects reports whether the store has objects of a resource.
func hasObjects(r *registry.Resource) bool { return r.Create == nil && r.StoredAs == nil }

// meantResource suggests a resource for an unknown name. Like kubectl, it also recognizes singular
// and short names, and names without their group.
func meantResource(table []*registry.Resource, name string) string {
	names := map[string]string{}
	for _, r := range slices.Backward(table) { // the core group, which comes first, takes precedence
		stored := ptr.Deref(r.StoredAs, r.GroupResource())
		if r.Create != nil {
			continue
		}
		for _, alias := range append([]string{r.Plural, r.Singular}, r.ShortNames...) {
			names[alias] = stored.String()
			names[schema.GroupResource{Group: r.Group, Resource: alias}.String()] = stored.String()
		}
	}
	name = strings.ToLower(name)
	n, ok := nearest.Of(name, slices.Sorted(maps.Keys(names)))
	if !ok {
		n, _, _ = strings.Cut(name, ".") // it may be in another group
	}
	if names[n] == "" {
		return ""
	}
	return ", did you mean " + names[n] + "?"
}
