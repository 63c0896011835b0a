package e2e

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/opencontainers/go-digest"

	"skiff/test/e2e/host"
	"skiff/test/image"
)

// imageRegistry is a registry that counts downloads. The repository "private" needs the user owner.
type imageRegistry struct {
	*httptest.Server
	// host is HOST:PORT.
	host string

	mu sync.Mutex
	// content is by repository and tag or digest.
	content map[string][]byte
	// downloads counts by repository and kind: manifests, blobs.
	downloads map[string]int
}

func newImageRegistry(t *testing.T, h *host.Host) *imageRegistry {
	t.Helper()
	r := &imageRegistry{host: net.JoinHostPort(h.Addr.String(), "5000"), content: map[string][]byte{}, downloads: map[string]int{}}
	r.Server = &httptest.Server{Config: &http.Server{Handler: r}}
	if err := h.Inside(func() (err error) {
		r.Listener, err = net.Listen("tcp", r.host)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	r.Start()
	t.Cleanup(r.Close)
	return r
}

func (r *imageRegistry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	what := path.Dir(strings.TrimPrefix(req.URL.Path, "/v2/"))
	repository := path.Dir(what)
	if user, _, _ := req.BasicAuth(); repository == "private" && user != "owner" {
		w.Header().Set("WWW-Authenticate", `Basic realm="private"`)
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	data, found := r.content[repository+" "+path.Base(req.URL.Path)]
	if !found {
		http.NotFound(w, req)
		return
	}
	if req.Method == http.MethodGet {
		r.downloads[what]++
	}
	var manifest struct{ MediaType string }
	_ = json.Unmarshal(data, &manifest) // blobs have no type
	w.Header().Set("Content-Type", manifest.MediaType)
	w.Header().Set("Docker-Content-Digest", digest.FromBytes(data).String())
	http.ServeContent(w, req, "", time.Time{}, bytes.NewReader(data))
}

func (r *imageRegistry) count(what string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.downloads[what]
}

// push adds an image with the tag v1, and returns its name with its digest.
func (r *imageRegistry) push(t *testing.T, repository string) string {
	t.Helper()
	must := func(data []byte, err error) []byte {
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	img, err := tarball.ImageFromPath(writeMarkedImage(t, repository+":v1", repository), nil)
	must(nil, err)
	layers, err := img.Layers()
	must(nil, err)
	layer, err := layers[0].Compressed()
	must(nil, err)
	defer layer.Close()
	manifest := must(img.RawManifest())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.content[repository+" v1"] = manifest
	for _, data := range [][]byte{manifest, must(img.RawConfigFile()), must(io.ReadAll(layer))} {
		r.content[repository+" "+digest.FromBytes(data).String()] = data
	}
	return r.host + "/" + repository + "@" + digest.FromBytes(manifest).String()
}

// writeMarkedImage writes the archive of an image whose containers print a mark and end.
func writeMarkedImage(t *testing.T, name, mark string) string {
	t.Helper()
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		t.Fatal(err)
	}
	archive, err := image.Image{
		Name: name, Arch: runtime.GOARCH, Cmd: []string{"/busybox", "cat", "/mark"},
		Files: []image.File{{Name: "busybox", Mode: 0o755, Data: busybox}, {Name: "mark", Data: []byte(mark)}},
	}.Archive()
	file := filepath.Join(t.TempDir(), "image.tar")
	if err == nil {
		err = os.WriteFile(file, archive, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file
}
