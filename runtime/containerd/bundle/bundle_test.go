package bundle

import (
	"archive/tar"
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/containerd/bundle/bundletest"
)

func must[T any](value T, err error) T { return bundletest.Must(value, err) }

func TestWrite(t *testing.T) {
	images := bundletest.Registry{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, _, _ := r.BasicAuth(); user != "ann" {
			w.Header().Set("WWW-Authenticate", `Basic realm="images"`)
			w.WriteHeader(http.StatusUnauthorized)
		} else {
			images.ServeHTTP(w, r)
		}
	}))
	defer server.Close()
	app := server.Listener.Addr().String() + "/app"
	index, layers := v1.ImageIndex(empty.Index), map[string]string{}
	for _, arch := range []string{"amd64", "arm64", "riscv64"} {
		image := must(random.Image(100, 1))
		config := must(image.ConfigFile())
		config.OS, config.Architecture = "linux", arch
		image = must(mutate.ConfigFile(image, config))
		layers[arch] = must(image.Manifest()).Layers[0].Digest.Hex
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Platform: config.Platform()})
		images.Add(arch, image)
	}
	images.AddIndex("latest", index)

	// write returns the architectures whose layers are in the archive.
	write := func(user, platforms string, names ...string) string {
		b := must(New(names, strings.Fields(platforms)))
		b.Added = func(string) {}
		b.Credentials = func(string) ([]*runtimeapi.AuthConfig, error) {
			return []*runtimeapi.AuthConfig{nil, {Username: user, Password: "secret"}}, nil
		}
		var out bytes.Buffer
		if err := b.Write(t.Context(), &out); err != nil {
			return err.Error()
		}
		var found []string
		for files := tar.NewReader(&out); ; {
			h, err := files.Next()
			if err != nil {
				return fmt.Sprint(found)
			}
			for arch, layer := range layers {
				if h.Name == "blobs/sha256/"+layer {
					found = append(found, arch)
				}
			}
		}
	}
	check := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	check(write("ann", "linux/arm64 linux/amd64", app), "[arm64 amd64]")
	check(write("ann", "linux/arm64", app, app+":arm64", app+":gone@"+must(index.Digest()).String()), "[arm64]")
	check(write("ann", "linux/arm/v7", app), "does not exist for linux/arm/v7")
	check(write("ann", "linux/arm64", app+":amd64"), "does not exist for linux/arm64")
	check(write("ann", "linux/arm64", app+":none"), "check the name")
	check(write("bob", "linux/arm64", app), "--docker-config")
	clear(images["sha256:"+layers["arm64"]].Data)
	check(write("ann", "linux/arm64", app), "damaged content")
}
