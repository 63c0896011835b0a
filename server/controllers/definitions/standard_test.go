package definitions

import (
	"bytes"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"sigs.k8s.io/yaml"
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
