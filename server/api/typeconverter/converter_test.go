package typeconverter_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"skiff/internal/host/memory"
	"skiff/server/api/typeconverter"
	"skiff/server/registry"
)

func TestFields(t *testing.T) {
	pods := typeconverter.New(registry.New[corev1.Pod](), nil)
	anything := typeconverter.New(registry.New[unstructured.Unstructured](), nil)
	custom := typeconverter.New(registry.New[unstructured.Unstructured](), func() ([]byte, error) {
		s := &apiextensionsv1.JSONSchemaProps{}
		if err := yaml.Unmarshal([]byte(`
type: object
properties:
  metadata: {type: object}
  tags: {type: array, items: {type: string}, x-kubernetes-list-type: set}
  template: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true}
`), s); err != nil {
			return nil, err
		}
		return s.Marshal()
	})
	for _, c := range []struct {
		converter    *typeconverter.Converter
		object, want string
	}{
		{pods, `spec: {nodeSelector: {a: b}}`, `.spec.nodeSelector`},
		{pods, `spec: {containers: [{name: a, ports: [{containerPort: 80}]}]}`, `.spec.containers[name="a"].ports[containerPort=80,protocol="TCP"].containerPort`},
		{pods, `spec: {other: 1}`, `.spec.other: field not declared in schema`},
		{anything, `spec: {a: {b: [1]}}`, `.spec.a.b`},
		{custom, `metadata: {finalizers: [a]}`, `.metadata.finalizers[="a"]`},
		{custom, `tags: [a]`, `.tags[="a"]`},
		{custom, `template: {metadata: {finalizers: [a]}}`, `.template.metadata.finalizers[="a"]`},
		{custom, `other: 1`, `.other: field not declared in schema`},
	} {
		u := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(c.object), &u.Object); err != nil {
			t.Fatal(err)
		}
		if got := lastField(c.converter, u); got != c.want {
			t.Errorf("%s: got %s, want %s", c.object, got, c.want)
		}
	}
}

// lastField returns the last of an object's fields, or the error.
func lastField(c *typeconverter.Converter, obj runtime.Object) string {
	value, err := c.ObjectToTyped(obj)
	if err != nil {
		return err.Error()
	}
	set, err := value.ToFieldSet()
	if err != nil {
		return err.Error()
	}
	all := set.String()
	return all[strings.LastIndexByte(all, '\n')+1:]
}

func TestCustomTypesAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loads := 0
		c := typeconverter.New(registry.New[unstructured.Unstructured](), func() ([]byte, error) { loads++; return nil, nil }).In(&memory.WorkingSet{})
		for _, pause := range []time.Duration{time.Second, time.Hour, time.Hour} {
			if _, err := c.Type(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(pause)
		}
		if loads != 2 {
			t.Errorf("the schema was read %d times, want twice", loads)
		}
	})
}
