package chartrepo

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"skiff/internal/protocol/helmchart"
)

const index = `apiVersion: v1
# a comment
entries:
  other:
  - description: |
      app:

      - version: 9.0.0
    urls: [other.tgz]
    version: 5.0.0
  "app":
  - {version: 2.0.0-rc.1, urls: [rc.tgz]}
  - version: 1.9.0
    urls:
    - old.tgz
  - version: 1.10.0
    urls: [new.tgz]
  - version: 1.11.0
  last:
    - version: 1.0
      urls: [last.tgz]
generated: "2026-01-01T00:00:00Z"
`

func TestFind(t *testing.T) {
	for _, c := range []struct{ index, name, version, want string }{
		{index, "app", "", "new.tgz"},
		{index, "app", "~1.9", "old.tgz"},
		{index, "app", "v1.9.0", "old.tgz"},
		{index, "app", "2.0.0-rc.1", "rc.tgz"},
		{strings.ReplaceAll(index, "\n", "\r\n"), "last", "1.0", "last.tgz"},
		{`{"entries": {"app": [{"version": "1.0.0", "urls": ["json.tgz"]}]}}`, "app", "", "json.tgz"},
		{index, "app", "3", `no version of the chart matches "3"`},
		{index, "app", "newest", "neither a version nor a range"},
		{index, "ap", "", `there is no chart "ap"`},
		{"entries: {}\n", "app", "", "there is no chart"},
		{"<html>Sign in</html>", "app", "", "not the index"},
		{`{"error": 1}`, "app", "", "not the index"},
		{"entries:\n  app: 7\n", "app", "", "not the index"},
		{strings.Repeat("x", 2<<20), "app", "", "not the index"},
	} {
		if got, err := find(strings.NewReader(c.index), c.name, c.version); !strings.Contains(fmt.Sprint(got, err), c.want) {
			t.Errorf("%s %q in %.20q: %q, %v, want %s", c.name, c.version, c.index, got, err, c.want)
		}
	}
}

func FuzzFind(f *testing.F) {
	f.Add(index, "^1")
	f.Fuzz(func(_ *testing.T, index, version string) { _, _ = find(strings.NewReader(index), "app", version) })
}

// serve is a repository and a registry for the user ann. Archives contain their paths.
func serve(elsewhere string) http.HandlerFunc {
	layer := digest.FromString("layer")
	manifest, _ := json.Marshal(ocispec.Manifest{Layers: []ocispec.Descriptor{{MediaType: chartLayer, Digest: layer, Size: 5}}})
	return func(w http.ResponseWriter, r *http.Request) {
		switch user, password, _ := r.BasicAuth(); {
		case user != "ann" || password != "secret":
			w.Header().Set("WWW-Authenticate", `Basic realm="charts"`)
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/charts/index.yaml":
			io.WriteString(w, strings.Replace(index, "other.tgz", elsewhere+"/other.tgz", 1))
		case r.URL.Path == "/moved.tgz":
			http.Redirect(w, r, elsewhere+"/other.tgz", http.StatusFound)
		case r.URL.Path == "/huge.tgz":
			w.Write(make([]byte, maxArchive+1))
		case strings.HasSuffix(r.URL.Path, ".tgz"):
			io.WriteString(w, r.URL.Path)
		case r.URL.Path == "/v2/app/tags/list":
			io.WriteString(w, `{"tags": ["latest", "1.0.0", "1.2.0_build"]}`)
		case r.URL.Path == "/v2/app/manifests/1.2.0_build":
			w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
			w.Write(manifest)
		case r.URL.Path == "/v2/app/blobs/"+layer.String():
			io.WriteString(w, "layer")
		default:
			http.NotFound(w, r)
		}
	}
}

func TestDownload(t *testing.T) {
	other := httptest.NewServer(serve(""))
	defer other.Close()
	server := httptest.NewTLSServer(serve(other.URL))
	defer server.Close()
	host, repo := server.Listener.Addr().String(), server.URL+"/charts"
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	docker := fmt.Appendf(nil, `{"auths": {"https://%s/v1/": {"username": "ann", "password": "secret"}}}`, host)
	type source = helmchart.Source
	for _, c := range []struct {
		source
		want string
	}{
		{source{Repo: repo, Chart: "app", CA: ca, Username: "ann"}, "/charts/new.tgz"},
		{source{Repo: repo + "/", Chart: "app", Insecure: true, Username: "ann"}, "/charts/new.tgz"},
		{source{Chart: server.URL + "/direct.tgz", CA: ca, Username: "ann"}, "/direct.tgz"},
		{source{Repo: repo, Chart: "app", Username: "ann"}, "spec.repoCA"},
		{source{Repo: repo, Chart: "app", CA: ca}, "spec.authSecret"},
		{source{Repo: server.URL, Chart: "app", CA: ca, Username: "ann"}, "404 Not Found: check spec.repo"},
		{source{Chart: "/etc/passwd"}, "is not a URL"},
		{source{Chart: "file:///etc/passwd"}, "unsupported protocol"},
		{source{Chart: server.URL + "/huge.tgz", CA: ca, Username: "ann"}, "larger than"},

		// Other hosts only get the credentials on request.
		{source{Repo: repo, Chart: "other", CA: ca, Username: "ann"}, "401"},
		{source{Chart: server.URL + "/moved.tgz", CA: ca, Username: "ann"}, "401"},
		{source{Repo: repo, Chart: "other", CA: ca, Username: "ann", PassCredentials: true}, "/other.tgz<nil>"},

		{source{Chart: "oci://" + host + "/app", CA: ca, DockerConfig: docker}, "layer<nil>"},
		{source{Chart: "oci://" + host + "/app:1.2.0+build", CA: ca, Username: "ann"}, "layer<nil>"},
		{source{Repo: "oci://" + other.Listener.Addr().String(), Chart: "app", Version: "1.2.0+build", PlainHTTP: true, Username: "ann"}, "layer<nil>"},
		{source{Chart: "oci://" + host + "/app", Version: "1.0.0", CA: ca, DockerConfig: docker}, "not found"},
		{source{Chart: "oci://" + host + "/app", CA: ca}, "spec.dockerRegistrySecret"},
	} {
		c.Password = "secret"
		if got, err := Download(t.Context(), &c.source, nil); !strings.Contains(fmt.Sprintf("%s%v", got, err), c.want) {
			t.Errorf("%s %s: %q, %v, want %s", c.Repo, c.Chart, got, err, c.want)
		}
	}
}

func TestService(t *testing.T) {
	for host, want := range map[string]bool{
		"charts.shop.svc": true, "charts.shop.svc.cluster.local": true,
		"charts.shop": false, "charts.shop.com": false, "charts.shop.svc.example": false, "a.charts.shop.svc": false,
	} {
		if namespace, name, ok := Service(host); ok != want || ok && (namespace != "shop" || name != "charts") {
			t.Errorf("%s: %q, %q, %v", host, namespace, name, ok)
		}
	}
}

func TestAdvice(t *testing.T) {
	for err, want := range map[error]string{
		&url.Error{Err: http.ErrSchemeMismatch}:                  "plainHTTP",
		errdef.ErrNotFound:                                       "name and version",
		&errcode.ErrorResponse{StatusCode: http.StatusForbidden}: "credentials",
	} {
		if got := advice(err); !strings.Contains(got, want) {
			t.Errorf("advice %q, want %q", got, want)
		}
	}
}
