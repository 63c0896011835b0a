package crd

import (
	"hash/maphash"
	"reflect"

	"google.golang.org/protobuf/encoding/protowire"
	"k8s.io/apiextensions-apiserver/pkg/apihelpers"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/kube/protofield"
)

// definition is one revision of a CustomResourceDefinition, without its schemas and with little of
// its metadata. It does not change after the Manager has applied it.
type definition struct {
	apiextensionsv1.CustomResourceDefinition
	revision int64
	// specHash covers the schemas too.
	specHash uint64
	// isPolicy means that its objects may attach to routes.
	isPolicy bool
	// served is nil if the custom resource is not served.
	served *resource
}

// Field numbers in k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1/generated.proto.
const (
	fieldSpec     = 2 // of CustomResourceDefinition
	fieldVersions = 7 // of CustomResourceDefinitionSpec
	fieldName     = 1 // of CustomResourceDefinitionVersion
	fieldSchema   = 4 // of CustomResourceDefinitionVersion
)

var seed = maphash.MakeSeed()

// decodeDefinition decodes a stored value and does not keep it. It skips the schemas, which take
// almost all of the time and memory.
func decodeDefinition(value []byte, revision int64) (*definition, error) {
	d := &definition{revision: revision, specHash: maphash.Bytes(seed, protofield.First(value, fieldSpec))}
	if err := d.Unmarshal(protofield.Without(value, fieldSpec, fieldVersions, fieldSchema)); err != nil {
		return nil, err
	}
	d.isPolicy = metav1.HasLabel(d.ObjectMeta, policyLabel) || hasTargets(value, d.Spec.Names.Kind)
	approval, approved := d.Annotations[apiextensionsv1.KubeAPIApprovedAnnotation]
	d.ObjectMeta = metav1.ObjectMeta{
		Name: d.Name, UID: d.UID, CreationTimestamp: d.CreationTimestamp, DeletionTimestamp: d.DeletionTimestamp, Finalizers: d.Finalizers,
	}
	if approved {
		d.Annotations = map[string]string{apiextensionsv1.KubeAPIApprovedAnnotation: approval}
	}
	return d, nil
}

// storedSchema returns the encoded schema of one version from a stored definition.
func storedSchema(value []byte, version string) (schema []byte, found bool) {
	protofield.Each(protofield.First(value, fieldSpec), func(number protowire.Number, body, _ []byte) {
		if number == fieldVersions && !found && string(protofield.First(body, fieldName)) == version {
			schema, found = protofield.First(protofield.First(body, fieldSchema), fieldRoot), true
		}
	})
	return schema, found
}

// resource returns the defined resource. Its name is that of the definition, so no other
// definition has its keys in the store, whatever the status says.
func (d *definition) resource() schema.GroupResource {
	return schema.GroupResource{Group: d.Spec.Group, Resource: d.Spec.Names.Plural}
}

func (d *definition) is(condition apiextensionsv1.CustomResourceDefinitionConditionType) bool {
	return apihelpers.IsCRDConditionTrue(&d.CustomResourceDefinition, condition)
}

func (d *definition) servable() bool {
	return d.is(apiextensionsv1.Established) && d.Status.AcceptedNames.Kind != ""
}

// servesLike reports whether both definitions result in the same resource.
func (d *definition) servesLike(other *definition) bool {
	return d.UID == other.UID && d.specHash == other.specHash && reflect.DeepEqual(d.Status.AcceptedNames, other.Status.AcceptedNames)
}

// serving returns d.served. d may be nil.
func (d *definition) serving() *resource {
	if d == nil {
		return nil
	}
	return d.served
}

// terminating reports whether the definition is being deleted. d may be nil.
func (d *definition) terminating() bool { return d != nil && d.DeletionTimestamp != nil }
