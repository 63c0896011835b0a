package quantity_test

import (
	"encoding/json"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/kube/quantity"
)

var (
	real = []string{"0", "1", "-1", "100m", "1k", "64Ki", "1.5Gi", "2n", "7E", "3e3", "1E+2", "12e-3", "123456789012", "0.000000001", "1e99", " 5 "}
	// dear takes seconds to parse with upstream's parser, or to calculate with.
	dear = []string{"1e-2147483600", "1E2147483600", "-1e+6000000", "1e6000000", ".5e100", "1e-0000000002", strings.Repeat("9", 3_000_000), "0." + strings.Repeat("0", 1000) + "1", strings.Repeat("1", 101) + "k"}
)

func TestParse(t *testing.T) {
	for _, s := range real {
		if _, err := quantity.Parse(strings.TrimSpace(s)); err != nil {
			t.Errorf("%s: %v", s, err)
		}
	}
	for _, s := range dear {
		if _, err := quantity.Parse(s); err == nil || !strings.Contains(err.Error(), "out of range") {
			t.Errorf("%.40s: %v", s, err)
		}
	}
}

func TestUnmarshalJSON(t *testing.T) {
	pod := func(cpu string) string {
		// Texts that only look like numbers must not be changed.
		return `{"metadata":{"name":"12e4567","labels":{"\u00e123":"1e100","a":"\\"},"annotations":{"b":"\"1e-2147483600\" \u0e123"},"uid":"` +
			strings.Repeat("1", 200) + `"},"spec":{"containers":[{"name":"1e1000","resources":{"limits":{"cpu":` + cpu + `}}}]}}`
	}
	for _, s := range real {
		var p corev1.Pod
		if err := quantity.UnmarshalJSON([]byte(pod(`"`+s+`"`)), &p); err != nil || p.Name != "12e4567" || p.Labels["á23"] != "1e100" {
			t.Errorf("%s: %v, %v", s, err, p.ObjectMeta)
		}
	}
	for _, s := range dear {
		for _, written := range []string{s, `"` + s + `"`, `" ` + s + ` "`} {
			if !json.Valid([]byte(written)) {
				continue
			}
			err := quantity.UnmarshalJSON([]byte(pod(written)), new(corev1.Pod))
			if err == nil || !strings.Contains(err.Error(), "out of range") {
				t.Errorf("%.40s: %v", written, err)
			}
		}
	}
	var any map[string]any
	if err := quantity.UnmarshalJSON([]byte(`{"min":-1.7976931348623157e+308,"max":1.7976931348623157e+308}`), &any); err != nil || any["max"].(float64) < 1e308 {
		t.Errorf("the largest number: %v, %v", any, err)
	}
}

func BenchmarkCheck(b *testing.B) {
	text := []byte(strings.Repeat(`{"name":"pod-123","uid":"0b0e7c4e-1a2b-4c3d-8e9f-001122334455"},`, 1000))
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		_ = quantity.Check(text, nil)
	}
}
