package api_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// TestPrettyLists checks that indenting one item at a time gives the same text as indenting the list, also beyond
// the first buffer.
func TestPrettyLists(t *testing.T) {
	each(t, func(t *testing.T, _ *fixture, c kubernetes.Interface) {
		list := func(pretty string) []byte {
			text, err := c.CoreV1().RESTClient().Get().Namespace("default").Resource("configmaps").
				SetHeader("Accept", "application/json").Param("pretty", pretty).DoRaw(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return text
		}
		for i := range 5 {
			var want bytes.Buffer
			err := json.Indent(&want, bytes.TrimSpace(list("false")), "", "  ")
			if got := list("true"); err != nil || !bytes.Equal(got, want.Bytes()) {
				t.Errorf("%d items: %v\n%.1000s\nwant\n%.1000s", i, err, got, &want)
			}
			large := configMap(fmt.Sprint("c", i), "k", strings.Repeat("[]{}\n", 10000))
			if _, err := c.CoreV1().ConfigMaps("default").Create(t.Context(), large, metav1.CreateOptions{}); err != nil {
				t.Fatal(err)
			}
		}
	})
}
