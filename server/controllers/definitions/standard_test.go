package definitions

import (
	"bytes"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"skiff/server/registry/apiextensions"
)

func TestStandardFiles(t *testing.T) {
	for _, s := range AllStandard(func(string) bool { return false }) {
		data, _ := standardFiles.ReadFile(string(s))
		var d apiextensionsv1.CustomResourceDefinition
		if err := yaml.UnmarshalStrict(data, &d); err != nil {
			t.Errorf("%s: %v", s, err)
		}
		if d.Name != s.Resource().String() || IsOwn(&d) {
			t.Errorf("%s must have the name of its definition, %s, and no digest", s, d.Name)
		}
		if bytes.Contains(data, []byte("x-kubernetes-validations")) {
			t.Errorf("%s has rules, for which each new cluster would load CEL", s)
		}
	}
	if left := AllStandard(func(string) bool { return true }); len(left) > 0 {
		t.Errorf("%v are installed although their parts are disabled", left)
	}
}

// TestValid validates all definitions in the executable, which the API server does not when it creates them.
func TestValid(t *testing.T) {
	count := 0
	validate := func(o *unstructured.Unstructured) error {
		if o.GetKind() != "CustomResourceDefinition" {
			return nil
		}
		var d apiextensionsv1.CustomResourceDefinition
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &d); err != nil {
			return err
		}
		count++
		rules := apiextensions.CustomResourceDefinitions().Strategy
		rules.Default(&d)
		rules.PrepareCreate(t.Context(), &d)
		return rules.Validate(t.Context(), &d).ToAggregate()
	}
	for _, s := range AllStandard(func(string) bool { return false }) {
		o, err := s.Object()
		if err == nil {
			err = validate(o)
		}
		if err != nil {
			t.Errorf("%s: %v", s, err)
		}
	}
	for _, api := range APIs {
		before := count
		if err := eachObject(api, validate); err != nil || count == before {
			t.Errorf("%s has %d definitions: %v", api, count-before, err)
		}
	}
}
