package api_test

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	cbor "k8s.io/apimachinery/pkg/runtime/serializer/cbor/direct"
	"k8s.io/apimachinery/pkg/watch"
	applycorev1 "k8s.io/client-go/applyconfigurations/core/v1"
	"k8s.io/client-go/features"
	featurestesting "k8s.io/client-go/features/testing"
	"k8s.io/client-go/kubernetes"
)

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// cborClient returns a client that fails the test if anything else is sent, in either direction.
func cborClient(t *testing.T, f *fixture) kubernetes.Interface {
	featurestesting.SetFeatureDuringTest(t, features.ClientsAllowCBOR, true)
	featurestesting.SetFeatureDuringTest(t, features.ClientsPreferCBOR, true)
	cfg := *f.remote
	cfg.ContentType, cfg.AcceptContentTypes = runtime.ContentTypeCBOR, runtime.ContentTypeCBOR
	cfg.Transport = roundTripper(func(r *http.Request) (*http.Response, error) {
		resp, err := http.DefaultTransport.RoundTrip(r)
		if err == nil && (!strings.Contains(resp.Header.Get("Content-Type"), "cbor") || r.ContentLength > 0 && !strings.Contains(r.Header.Get("Content-Type"), "cbor")) {
			t.Errorf("%s %s: sent %s, got %s", r.Method, r.URL, r.Header.Get("Content-Type"), resp.Header.Get("Content-Type"))
		}
		return resp, err
	})
	return kubernetes.NewForConfigOrDie(&cfg)
}

func TestCBOR(t *testing.T) {
	f, ctx := newFixture(t, nil), testContext(t)
	c := cborClient(t, f).CoreV1().ConfigMaps("default")
	w, err := c.Watch(ctx, metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()
	binary := map[string][]byte{"b": {0, 0xff}}
	created, err := c.Create(ctx, &corev1.ConfigMap{Name: "a", BinaryData: binary}, metav1.CreateOptions{})
	if err != nil || !bytes.Equal(created.BinaryData["b"], binary["b"]) || len(created.ManagedFields) != 1 {
		t.Fatalf("created %v, %v", created, err)
	}
	if e := <-w.ResultChan(); e.Type != watch.Added || !equality.Semantic.DeepEqual(e.Object, created) {
		t.Errorf("got event %v, want %v", e, created)
	}
	for i := range 30 { // the length of the list takes a byte of its own
		config := applycorev1.ConfigMap(fmt.Sprint("b", i), "default").WithBinaryData(binary)
		if got, err := c.Apply(ctx, config, metav1.ApplyOptions{FieldManager: "test"}); err != nil || !bytes.Equal(got.BinaryData["b"], binary["b"]) {
			t.Fatalf("applied %v, %v", got, err)
		}
	}
	if list, err := c.List(ctx, metav1.ListOptions{}); err != nil || len(list.Items) != 31 || list.ResourceVersion != "31" || !equality.Semantic.DeepEqual(&list.Items[0], created) {
		t.Errorf("listed %v, %v", list, err)
	}
	_, body := do(t, f, http.MethodGet, configMapsPath, "", "Accept", "application/cbor;as=Table;v=v1;g=meta.k8s.io")
	var table metav1.Table
	if err := cbor.Unmarshal([]byte(body), &table); err != nil || len(table.Rows) != 31 || table.Rows[0].Cells[0] != "a" || len(table.ColumnDefinitions) != 2 {
		t.Errorf("got table %v, %v", table, err)
	}
	if err := c.Delete(ctx, "a", metav1.DeleteOptions{}); err != nil {
		t.Error(err)
	}
	if _, err := c.Get(ctx, "a", metav1.GetOptions{}); !apierrors.IsNotFound(err) || !strings.Contains(err.Error(), `"a" not found`) {
		t.Errorf("got %v after the deletion", err)
	}
}

func TestHostileCBOR(t *testing.T) {
	f := newFixture(t, nil)
	for name, body := range map[string]string{
		"deep":           strings.Repeat("\x81", 5000) + "\x00",
		"endless":        strings.Repeat("\x81", 1<<18),
		"claimed length": "\x9a\x7f\xff\xff\xff",
		"duplicate key":  "\xa2\x41a\x00\x41a\x00",
	} {
		if code, text := do(t, f, http.MethodPost, configMapsPath, body, "Content-Type", "application/cbor"); code != http.StatusBadRequest {
			t.Errorf("%s: got %d %.200s", name, code, text)
		}
	}
	maps := "\x99\x05\xdc" + strings.Repeat(strings.Repeat("\xa1\x60", 900)+"\xa0", 1500)
	if code, text := do(t, f, http.MethodPost, configMapsPath, maps, "Content-Type", "application/cbor"); code != http.StatusRequestEntityTooLarge || !strings.Contains(text, "too many items") {
		t.Errorf("a million maps: got %d %.200s", code, text)
	}
}
