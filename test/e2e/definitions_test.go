package e2e

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"skiff/test/e2e/host"
)

const (
	// maxPeak is the anonymous memory that the server may have at any time, in MiB.
	maxPeak        = 100
	allDefinitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	manyKinds      = 392
)

// generatedDefinition returns one of manyKinds definitions. Most are small, some describe a pod, and one has as many
// fields as Argo's Workflow.
func generatedDefinition(i int) *apiextensionsv1.CustomResourceDefinition {
	type props = apiextensionsv1.JSONSchemaProps
	parts, description := 3, strings.Repeat("words ", 30)
	if i == 100 {
		parts, description = 500, ""
	} else if i%20 == 0 {
		parts = 75
	}
	part, spec := props{Type: "object", Properties: map[string]props{}}, props{Type: "object", Properties: map[string]props{}}
	for n := range 20 {
		part.Properties[fmt.Sprint("field", n)] = props{Type: "string", Description: description}
	}
	for n := range parts {
		spec.Properties[fmt.Sprint("part", n)] = part
	}
	if i%4 == 0 {
		spec.XValidations = apiextensionsv1.ValidationRules{{Rule: "has(self.part0) || has(self.part1)"}}
	}
	plural, group := fmt.Sprint("things", i), fmt.Sprintf("g%d.example.com", i/10)
	return &apiextensionsv1.CustomResourceDefinition{
		APIVersion: "apiextensions.k8s.io/v1", Kind: "CustomResourceDefinition",
		Name: plural + "." + group,
		Spec: apiextensionsv1.CustomResourceDefinitionSpec{
			Group: group, Scope: apiextensionsv1.NamespaceScoped, Names: apiextensionsv1.CustomResourceDefinitionNames{Plural: plural, Kind: fmt.Sprint("Thing", i)},
			Versions: []apiextensionsv1.CustomResourceDefinitionVersion{{Name: "v1", Served: true, Storage: true, Schema: &apiextensionsv1.CustomResourceValidation{
				OpenAPIV3Schema: &props{Type: "object", Properties: map[string]props{"spec": spec}},
			}}},
		},
	}
}

func thingsOf(i int, version string) string {
	return fmt.Sprintf("/apis/g%d.example.com/%s/namespaces/many/things%d", i/10, version, i)
}

// peakDuring fails the test if the server's anonymous memory exceeds maxPeak during work. The kernel only records the peak of all
// resident memory, most of which is the page cache.
func peakDuring(t *testing.T, h *host.Host, what string, work func() error) {
	t.Helper()
	done, peak := make(chan error, 1), 0
	go func() { done <- work() }()
	for samples := time.Tick(10 * time.Millisecond); ; {
		select {
		case <-samples:
			peak = max(peak, memory(t, h.PID(), "RssAnon")>>10)
		case err := <-done:
			if t.Logf("%s: %d MiB", what, peak); err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			if peak > maxPeak {
				t.Errorf("%s took %d MiB, and may take %d", what, peak, maxPeak)
			}
			return
		}
	}
}

// inParallel calls f for the numbers below n, eight at a time.
func inParallel(n int, f func(int) error) error {
	var group errgroup.Group
	group.SetLimit(8)
	for i := range n {
		group.Go(func() error { return f(i) })
	}
	return group.Wait()
}

func applyJSON(t *testing.T, client rest.Interface, path string, body []byte) error {
	return client.Patch(types.ApplyYAMLPatchType).AbsPath(path).Param("fieldManager", "test").Body(body).Do(t.Context()).Error()
}

// TestMemoryOfDefinitions holds the server's peak with the definitions of many projects, and with the answers of a hostile
// conversion webhook.
func TestMemoryOfDefinitions(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	client := clientOf(t, h)
	h.Kubectl("create", "namespace", "many")
	peakDuring(t, h, "installing", func() error {
		return inParallel(manyKinds, func(i int) error {
			d := generatedDefinition(i)
			return applyJSON(t, client, allDefinitions+"/"+d.Name, sure(json.Marshal(d)))
		})
	})
	for i := range manyKinds {
		eventually(t, "the definitions are served", func() error { return contains(client, thingsOf(i, "v1"), "items") })
	}
	peakDuring(t, h, "reading the definitions", func() error {
		for _, path := range []string{"/apis", "/openapi/v3/apis/g10.example.com/v1", "/openapi/v2", allDefinitions} {
			if err := contains(client, path, "g10.example.com"); err != nil {
				return err
			}
		}
		return nil
	})
	peakDuring(t, h, "objects of every other kind", func() error {
		return inParallel(manyKinds/2, func(i int) error {
			return applyJSON(t, client, thingsOf(2*i, "v1")+"/a", fmt.Appendf(nil,
				`{"apiVersion":"g%d.example.com/v1","kind":"Thing%d","metadata":{"name":"a"},"spec":{"part0":{"field0":"a"}}}`, 2*i/10, 2*i))
		})
	})
	peakDuring(t, h, "applying the large definitions again", func() error {
		return inParallel(manyKinds/20+1, func(i int) error {
			d := generatedDefinition(20 * i)
			d.Labels = map[string]string{"version": "2"}
			return applyJSON(t, client, allDefinitions+"/"+d.Name, sure(json.Marshal(d)))
		})
	})
	h.Stop()
	h.Start()
	client = clientOf(t, h)
	peakDuring(t, h, "lists after a restart", func() error {
		return inParallel(manyKinds, func(i int) error { return contains(client, thingsOf(i, "v1"), "items") })
	})
	convertHostilely(t, h, client)
}

// convertHostilely reads an object through a webhook whose answers have 4 MB.
func convertHostilely(t *testing.T, h *host.Host, client rest.Interface) {
	var extra atomic.Value
	d := generatedDefinition(2)
	d.Spec.Versions = append(d.Spec.Versions, d.Spec.Versions[0])
	d.Spec.Versions[1].Name, d.Spec.Versions[1].Storage = "v2", false
	d.Spec.Conversion = serveConversions(t, h, func() string { return extra.Load().(string) })
	if err := applyJSON(t, client, allDefinitions+"/"+d.Name, sure(json.Marshal(d))); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, extra string
		accepted    bool
	}{
		{"a long string", `"` + strings.Repeat("x", 4_000_000) + `"`, true},
		{"many maps", "[" + strings.Repeat(`{"":0},`, 4_000_000/7) + "0]", false},
		{"many objects", "0" + strings.Repeat(`},{"":0`, 4_000_000/7), false},
	} {
		extra.Store(c.extra)
		peakDuring(t, h, "conversions with "+c.name, func() error {
			return inParallel(8, func(int) error {
				err := client.Get().AbsPath(thingsOf(2, "v2"), "a").Do(t.Context()).Error()
				if (err == nil) != c.accepted || err != nil && !apierrors.IsInternalError(err) {
					return fmt.Errorf("got %v", err)
				}
				return nil
			})
		})
	}
}

// serveConversions starts a webhook on a host that adds a field with the JSON from extra to one object.
func serveConversions(t *testing.T, h *host.Host, extra func() string) *apiextensionsv1.CustomResourceConversion {
	hook := &httptest.Server{Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review apiextensionsv1.ConversionReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		object := strings.Replace(strings.TrimSuffix(string(review.Request.Objects[0].Raw), "}"), "/v1", "/v2", 1)
		_, _ = io.WriteString(w, `{"response":{"result":{"status":"Success"},"convertedObjects":[`+object+`,"extra":`+extra()+`}]}}`)
	})}}
	if err := h.Inside(func() (err error) { hook.Listener, err = net.Listen("tcp", "127.0.0.1:0"); return err }); err != nil {
		t.Fatal(err)
	}
	hook.StartTLS()
	t.Cleanup(hook.Close)
	return &apiextensionsv1.CustomResourceConversion{Strategy: apiextensionsv1.WebhookConverter, Webhook: &apiextensionsv1.WebhookConversion{
		ConversionReviewVersions: []string{"v1beta1"},
		ClientConfig:             &apiextensionsv1.WebhookClientConfig{URL: &hook.URL, CABundle: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: hook.Certificate().Raw})},
	}}
}
