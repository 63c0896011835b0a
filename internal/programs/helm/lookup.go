package helm

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"

	"skiff/internal/protocol/helmchart"
)

// lookups is the connection of the template function lookup. It notes whether templates have read what a tenant can
// write, or hides that from them. Templates run one after the other.
type lookups struct {
	*cluster
	hide bool
	// paths are those of all requests, and tainted those whose answer had something that a tenant can write.
	paths, tainted []string
	// expected returns the paths that the chart looks up if tenants have written nothing.
	expected func() []string
	// refused is the error of the last refused request, of which Helm only keeps the text.
	refused error
}

// distrusted reports whether templates have read what a tenant can write, so that the tenant may control them.
func (l *lookups) distrusted() bool { return len(l.tainted) > 0 && !l.hide && !l.release.TrustTenants }

// onlyOwnTenant reports whether all of that was in the release's namespace.
func (l *lookups) onlyOwnTenant() bool {
	return !slices.ContainsFunc(l.tainted, func(path string) bool { return !l.isOwnPath(path) })
}

// refusal returns the failure for what the data of tenants has caused.
func (l *lookups) refusal(format string, args ...any) error {
	read := slices.Compact(slices.Sorted(slices.Values(l.tainted)))
	return helmchart.Fail("UntrustedLookup", "the chart looks up %s, which a tenant can write, and %s. Nothing was changed. If all who can write there may act as the cluster's administrator, annotate the HelmChart with %s=true",
		strings.Join(read[:min(len(read), 5)], ", "), fmt.Sprintf(format, args...), helmchart.TrustAnnotation)
}

// mayRead is asked before a request, because a template could pass on the answer in the text of an error.
func (l *lookups) mayRead(path string) bool {
	return !l.distrusted() || isDiscovery(path) || l.onlyOwnTenant() && l.isOwnPath(path) || slices.Contains(l.expected(), path)
}

// ToRESTConfig implements genericclioptions.RESTClientGetter.
func (l *lookups) ToRESTConfig() (*rest.Config, error) {
	config := rest.CopyConfig(l.config)
	config.Transport = l
	return config, nil
}

// RoundTrip implements http.RoundTripper.
func (l *lookups) RoundTrip(r *http.Request) (*http.Response, error) {
	if !l.mayRead(r.URL.Path) {
		l.refused = l.refusal("because of that also %s", r.URL.Path)
		return nil, l.refused
	}
	response, err := l.config.Transport.RoundTrip(r)
	if err != nil || isDiscovery(r.URL.Path) {
		return response, err
	}
	l.paths = append(l.paths, r.URL.Path)
	if response.StatusCode != http.StatusOK {
		return response, nil
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	var object map[string]any
	if err == nil {
		err = json.Unmarshal(body, &object)
	}
	if err != nil {
		return nil, err
	}
	if rest, tainted := withoutTenants(object, ""); tainted {
		l.tainted = append(l.tainted, r.URL.Path)
		if l.hide && rest == nil {
			response.StatusCode, body = http.StatusNotFound, nil
		} else if l.hide {
			body, _ = json.Marshal(rest) // it was decoded from JSON
		}
	}
	response.Body, response.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return response, nil
}

// isDiscovery reports whether a path is too short for a resource: /api/v1 or /apis/GROUP/VERSION.
func isDiscovery(path string) bool {
	return strings.Count(strings.TrimPrefix(path, "/apis"), "/") <= 2
}

// withoutTenants removes what a tenant can write from an object or a list, and reports whether there was any. That is
// everything in a namespace but kube-system, and the labels and annotations of such a namespace. The items of a list
// may lack their kind.
func withoutTenants(object map[string]any, kind string) (rest map[string]any, tainted bool) {
	o := unstructured.Unstructured{Object: object}
	if kind == "" {
		kind = o.GetKind()
	}
	switch items, isList := object["items"].([]any); {
	case o.GetNamespace() != "" && o.GetNamespace() != metav1.NamespaceSystem:
		return nil, true
	case kind == "Namespace" && o.GetName() != metav1.NamespaceSystem:
		o.SetLabels(map[string]string{"kubernetes.io/metadata.name": o.GetName()})
		o.SetAnnotations(nil)
		return object, true
	case isList && o.GetName() == "":
		object["items"] = slices.DeleteFunc(items, func(item any) bool {
			fields, _ := item.(map[string]any)
			rest, changed := withoutTenants(fields, strings.TrimSuffix(kind, "List"))
			tainted = tainted || changed
			return rest == nil
		})
	}
	return object, tainted
}
