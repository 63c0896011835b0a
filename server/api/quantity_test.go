package api_test

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime"
)

const podPath = "/api/v1/namespaces/default/pods"

// TestQuantities checks that quantities that are too expensive to parse are rejected in all
// encodings, and that similar strings in other fields are accepted.
func TestQuantities(t *testing.T) {
	f := newFixture(t, nil)
	const dear = "1e-2147483600"
	pod := `{"metadata":{"name":"12e4567","labels":{"a":"1e1000"}},"spec":{"containers":[{"name":"c","resources":{"limits":{"cpu":%}}}]}}`
	if code, body := do(t, f, http.MethodPost, podPath, strings.Replace(pod, "%", `"1e3"`, 1)); code != http.StatusCreated {
		t.Fatalf("%d %s", code, body)
	}
	limits := func(cpu string) string {
		return `{"spec":{"containers":[{"name":"c","resources":{"limits":{"cpu":` + cpu + `}}}]}}`
	}
	for _, c := range []struct{ name, method, typ, body string }{
		{"JSON", "POST", "application/json", strings.Replace(pod, "%", `"`+dear+`"`, 1)},
		{"a number", "POST", "application/json", strings.Replace(pod, "%", dear, 1)},
		{"YAML", "POST", "application/yaml", "metadata:\n  name: a\nspec:\n  overhead:\n    cpu: '" + dear + "'\n"},
		{"protobuf", "POST", "application/vnd.kubernetes.protobuf", protobufPod(t, dear, nil)},
		{"protobuf behind a group", "POST", "application/vnd.kubernetes.protobuf", protobufPod(t, dear, []byte{0xf3, 0x07, 0xf4, 0x07})},
		{"strategic merge patch", "PATCH", "application/strategic-merge-patch+json", limits(`"` + dear + `"`)},
		{"escaped", "PATCH", "application/strategic-merge-patch+json", limits(`"1\u0065-2147483600"`)},
		{"merge patch", "PATCH", "application/merge-patch+json", limits(`"` + dear + `"`)},
		{"JSON patch", "PATCH", "application/json-patch+json", `[{"op":"replace","path":"/spec/containers/0/resources/limits/cpu","value":"` + dear + `"}]`},
	} {
		path := podPath
		if c.method == http.MethodPatch {
			path += "/12e4567"
		}
		code, body := do(t, f, c.method, path, c.body, "Content-Type", c.typ)
		if code != http.StatusBadRequest && code != http.StatusUnprocessableEntity || !strings.Contains(body, "out of range") {
			t.Errorf("%s: %d %.300s", c.name, code, body)
		}
	}
	if code, body := do(t, f, http.MethodPost, podPath, protobufPod(t, "1000000000000", nil), "Content-Type", "application/vnd.kubernetes.protobuf"); code != http.StatusCreated {
		t.Errorf("valid quantity: %d %.300s", code, body)
	}
}

// protobufPod returns an encoded pod with a CPU limit of 13 characters, after unknown fields.
func protobufPod(t *testing.T, cpu string, before []byte) string {
	t.Helper()
	const number = "7777777777777"
	// The end of the UID and the tag of the resourceVersion look like an exponent.
	p := &corev1.Pod{Name: "p", UID: "11e45", Labels: map[string]string{"a": "1e1000"}}
	limits := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(number)}
	p.Spec.Containers = []corev1.Container{{Name: "c", Resources: corev1.ResourceRequirements{Limits: limits}}}
	raw, err := p.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	unknown := runtime.Unknown{
		APIVersion: "v1", Kind: "Pod",
		Raw: append(before, bytes.Replace(raw, []byte(number), []byte(cpu), 1)...),
	}
	if raw, err = unknown.Marshal(); err != nil {
		t.Fatal(err)
	}
	return "k8s\x00" + string(raw)
}
