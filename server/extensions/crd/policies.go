package crd

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/kube/protofield"
)

// policyLabel marks the definitions of policies that attach to objects of Gateway API (GEP-713). Many lack it.
const policyLabel = "gateway.networking.k8s.io/policy"

// Policies implements informers.Definitions.
func (m *Manager) Policies(ctx context.Context) (resources []schema.GroupResource, err error) {
	err = m.Sync(ctx)
	for _, d := range m.matching(func(d *definition) bool { return d.isPolicy && d.served != nil }) {
		resources = append(resources, d.resource())
	}
	return resources, err
}

// Further field numbers of generated.proto.
const (
	fieldRoot       = 1  // of CustomResourceValidation
	fieldProperties = 29 // of JSONSchemaProps
	fieldKey        = 1  // of an entry of a map
	fieldValue      = 2
)

// hasTargets reports whether the objects of a stored definition can name others in the way of a policy. If the schema
// does not say what their spec has, the kind decides.
func hasTargets(value []byte, kind string) (found bool) {
	protofield.Each(protofield.First(value, fieldSpec), func(number protowire.Number, version, _ []byte) {
		if number != fieldVersions {
			return
		}
		described := false
		eachProperty(protofield.First(protofield.First(version, fieldSchema), fieldRoot), func(name string, spec []byte) {
			if name == "spec" {
				eachProperty(spec, func(name string, _ []byte) {
					described, found = true, found || slices.Contains([]string{"targetRef", "targetRefs", "targetSelectors"}, name)
				})
			}
		})
		found = found || !described && strings.HasSuffix(kind, "Policy")
	})
	return found
}

func eachProperty(schema []byte, f func(name string, schema []byte)) {
	protofield.Each(schema, func(number protowire.Number, entry, _ []byte) {
		if number == fieldProperties {
			f(string(protofield.First(entry, fieldKey)), protofield.First(entry, fieldValue))
		}
	})
}
