package containerd_test

import (
	"bytes"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	ggcr "github.com/google/go-containerregistry/pkg/registry"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/containerd"
	"skiff/runtime/containerd/images"
)

func init() { steps["pull"] = stepPull }

// TestPull pulls images from a registry on loopback, exports and removes them.
func TestPull(t *testing.T) { newBox(t).step(t, "pull") }

// serveImage starts a registry with an image named team/app:v1. damage changes what it answers.
func serveImage(t *testing.T, m multiPlatform, damage func(path string, body []byte) []byte) (host string) {
	t.Helper()
	storage := ggcr.New(ggcr.Logger(log.New(io.Discard, "", 0)))
	send := func(method, path, kind string, body []byte) {
		r := httptest.NewRequestWithContext(t.Context(), method, "/v2/team/app/"+path, bytes.NewReader(body))
		r.Header.Set("Content-Type", kind)
		answer := httptest.NewRecorder()
		if storage.ServeHTTP(answer, r); answer.Code != http.StatusCreated {
			t.Fatalf("%s %s: %d %s", method, path, answer.Code, answer.Body)
		}
	}
	index := strings.TrimPrefix(m.index, "sha256:")
	for _, sum := range slices.Sorted(maps.Keys(m.blobs)) {
		if bytes.HasPrefix(m.blobs[sum], []byte("{")) && bytes.Contains(m.blobs[sum], []byte(`"layers":`)) && sum != index {
			send(http.MethodPut, "manifests/sha256:"+sum, "application/vnd.oci.image.manifest.v1+json", m.blobs[sum])
		} else if sum != index {
			send(http.MethodPost, "blobs/uploads/?digest=sha256:"+sum, "application/octet-stream", m.blobs[sum])
		}
	}
	send(http.MethodPut, "manifests/v1", "application/vnd.oci.image.index.v1+json", m.blobs[index])
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := httptest.NewRecorder()
		storage.ServeHTTP(answer, r)
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = w.Write(damage(r.URL.Path, answer.Body.Bytes())) // fails if the client has enough
	}))
	t.Cleanup(srv.Close)
	return srv.Listener.Addr().String()
}

func stepPull(t *testing.T, b *box) {
	d := b.daemon(t)
	multi := newMultiPlatform(t, "pull")
	host := serveImage(t, multi, func(_ string, body []byte) []byte { return body })
	mirror := serveImage(t, multi, func(path string, body []byte) []byte {
		if strings.Contains(path, "/blobs/") && len(body) > 100_000 { // a layer
			return append(bytes.Clone(body[:len(body)-1]), body[len(body)-1]+1)
		}
		return body
	})
	// The daemon reads the file at each pull.
	config := "mirrors: {'" + host + "': {endpoint: ['http://" + mirror + "']}}"
	if err := os.WriteFile(filepath.Join(b.dataDir, "registries.yaml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	if names, err := d.PullImage(testContext(t), mirror+"/team/app:v1", nil, nil); err == nil || !strings.Contains(err.Error(), "sent damaged content") {
		t.Errorf("pull from a registry with damaged content: %v, %v", names, err)
	}
	name := host + "/team/app"
	names, err := d.PullImage(testContext(t), name+":v1", []string{"linux/" + foreignArch}, nil)
	if err != nil || !slices.Contains(names, name+":v1") || !slices.Contains(names, name+"@"+multi.index) {
		t.Fatalf("pull with a damaged mirror: %v, %v", names, err)
	}
	if imageID(t, d, name+"@"+multi.manifest) == "" {
		t.Error("the image does not have the digest of its manifest")
	}
	checkImpostor(t, d, multi)
	checkThieves(t, d, multi)
	checkSharedPull(t, d, name, multi)
	checkRemoval(t, d, name)
	checkPlatforms(t, d, name, multi)
}

// checkImpostor pulls from a registry that only knows the digest of an image on the node.
func checkImpostor(t *testing.T, d *containerd.Daemon, multi multiPlatform) {
	t.Helper()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodHead {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/vnd.oci.image.index.v1+json")
		w.Header().Set("Docker-Content-Digest", multi.index)
		w.Header().Set("Content-Length", strconv.Itoa(len(multi.blobs[strings.TrimPrefix(multi.index, "sha256:")])))
	}))
	defer srv.Close()
	name := srv.Listener.Addr().String() + "/mine:v1"
	if _, err := d.PullImage(testContext(t), name, nil, nil); err == nil || !strings.Contains(err.Error(), "does not prove that it has it") || imageID(t, d, name) != "" {
		t.Errorf("pull somebody else's image: %v", err)
	}
}

// checkRemoval removes names of a pulled image.
func checkRemoval(t *testing.T, d *containerd.Daemon, name string) {
	t.Helper()
	ctx := testContext(t)
	all := images.RemoveRequest{Names: []string{name + ":v1"}}
	used := map[string]string{name + ":v1": "default/web"}
	if _, err := d.RemoveImages(ctx, all, used); err == nil || !strings.Contains(err.Error(), "is used by the pod default/web") {
		t.Errorf("remove an image that a pod needs: %v", err)
	}
	if removed, err := d.RemoveImages(ctx, images.RemoveRequest{}, used); err != nil || len(removed.Names) != 0 {
		t.Errorf("prune: %+v, %v", removed, err)
	}
	if removed, err := d.RemoveImages(ctx, images.RemoveRequest{DryRun: true}, nil); err != nil || !slices.Equal(removed.Names, all.Names) || imageID(t, d, name+":v1") == "" {
		t.Errorf("dry run: %+v, %v", removed, err)
	}
}

// checkPlatforms exports an image for two platforms, which a later pull for one must not damage.
func checkPlatforms(t *testing.T, d *containerd.Daemon, name string, multi multiPlatform) {
	t.Helper()
	ctx := testContext(t)
	if _, err := d.Images().PullImage(ctx, &runtimeapi.PullImageRequest{Image: &runtimeapi.ImageSpec{Image: name + ":v1"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := d.RemoveImages(ctx, images.RemoveRequest{Names: []string{"nothing:1"}}, nil); err == nil {
		t.Error("remove an image that does not exist: no error")
	}
	var archive bytes.Buffer
	if err := d.ExportImages(ctx, &archive, images.ExportRequest{Names: []string{name + "@" + multi.index}, Platforms: []string{"linux/" + foreignArch}}); err != nil {
		t.Fatal(err)
	}
	for sum := range multi.blobs {
		if !bytes.Contains(archive.Bytes(), []byte("blobs/sha256/"+sum)) {
			t.Errorf("the archive does not contain %s", sum)
		}
	}
	if err := d.ExportImages(ctx, io.Discard, images.ExportRequest{Names: []string{name + ":v1"}, Platforms: []string{"linux/riscv64"}}); err == nil || !strings.Contains(err.Error(), "--platform linux/riscv64") {
		t.Errorf("export for a platform that is missing: %v", err)
	}
	removed, err := d.RemoveImages(ctx, images.RemoveRequest{Names: []string{name + ":v1"}}, nil)
	if err != nil || removed.Freed == 0 || imageID(t, d, name+"@"+multi.index) != "" {
		t.Errorf("remove: %+v, %v", removed, err)
	}
}
