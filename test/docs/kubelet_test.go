package docs

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	kubeletconfig "k8s.io/kubelet/config/v1beta1"
)

// TestKubeletSettings checks that docs/reference/kubelet.md has each field of upstream's configuration exactly once,
// and no others.
func TestKubeletSettings(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/kubelet.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]int{}
	for _, row := range regexp.MustCompile("(?m)^\\| (`[^|]*)\\|").FindAllStringSubmatch(string(page), -1) {
		for _, name := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(row[1], -1) {
			rows[name[1]]++
		}
	}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[kubeletconfig.KubeletConfiguration]()) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" || len(f.Index) > 1 { // the type's own fields, kind and apiVersion
			continue
		}
		if rows[name] != 1 {
			t.Errorf("%s has %d rows, want 1", name, rows[name])
		}
		delete(rows, name)
	}
	for name := range rows {
		t.Errorf("%s is no field of upstream's configuration", name)
	}
}
