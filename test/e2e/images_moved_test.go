package e2e

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/cri/remote"
	"skiff/test/e2e/host"
)

// pushLayered adds an image with the tag v1, whose index also names a platform that the registry does not have. Its
// first layer has BusyBox and /gone; the second one deletes that, and has the mark, which containers print.
func (r *imageRegistry) pushLayered(t *testing.T, repository, mark string) (layers []ocispec.Descriptor) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	add := func(mediaType string, content any) ocispec.Descriptor {
		data, ok := content.([]byte)
		if !ok {
			data, _ = json.Marshal(content)
		}
		r.content[repository+" "+digest.FromBytes(data).String()], r.content[repository+" v1"] = data, data
		return ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
	}
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		t.Fatal(err)
	}
	config := ocispec.Image{OS: "linux", Architecture: runtime.GOARCH, RootFS: ocispec.RootFS{Type: "layers"}}
	config.Config.Cmd = []string{"/busybox", "sh", "-c", "[ ! -e /gone ] && /busybox cat /mark"}
	for _, files := range [][]string{{"busybox", string(busybox), "gone", repository}, {".wh.gone", "", "mark", mark}} {
		var layer bytes.Buffer
		w := tar.NewWriter(&layer)
		for file := range slices.Chunk(files, 2) {
			_ = w.WriteHeader(&tar.Header{Name: file[0], Mode: 0o755, Size: int64(len(file[1]))})
			_, _ = w.Write([]byte(file[1]))
		}
		w.Close()
		layers = append(layers, add(ocispec.MediaTypeImageLayer, layer.Bytes()))
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, digest.FromBytes(layer.Bytes()))
	}
	v2 := specs.Versioned{SchemaVersion: 2}
	own := add(ocispec.MediaTypeImageManifest, ocispec.Manifest{Versioned: v2, MediaType: ocispec.MediaTypeImageManifest, Config: add(ocispec.MediaTypeImageConfig, config), Layers: layers})
	other := ocispec.Descriptor{MediaType: own.MediaType, Digest: digest.FromString("other"), Size: 5, Platform: &ocispec.Platform{OS: "linux", Architecture: "s390x"}}
	own.Platform = &config.Platform
	add(ocispec.MediaTypeImageIndex, ocispec.Index{Versioned: v2, MediaType: ocispec.MediaTypeImageIndex, Manifests: []ocispec.Descriptor{other, own}})
	return layers
}

// TestImagesOfAnotherContainerd runs the step of `skiff migrate k3s` that takes the images, with the data directory on
// containerd's disk and on another one.
func TestImagesOfAnotherContainerd(t *testing.T) {
	t.Parallel()
	for name, linked := range map[string]bool{"linked": true, "copied": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// Which images come depends on the free space, so the machine's own disk will not do.
			takeImagesOfContainerd(t, host.New(t, host.Config{DiskSize: 512 << 20, ResolvConf: "nameserver 192.0.2.250\n"}), linked)
		})
	}
}

func takeImagesOfContainerd(t *testing.T, h *host.Host, linked bool) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(path, content string) {
		t.Helper()
		check(os.MkdirAll(filepath.Dir(path), 0o755))
		check(os.WriteFile(path, []byte(content), 0o600))
	}
	if linked {
		write(h.DataDir+"/other/file", "")
		write(h.Dir+"/containerd/file", "")
		check(os.Symlink(h.DataDir+"/other", h.Dir+"/containerd/root"))
	}
	rt, registry := h.StartContainerd("bookworm"), newImageRegistry(t, h)
	defer func() { // the host checks that nothing is left in its data directory
		rt.Kill()
		check(errors.Join(os.RemoveAll(rt.Root), os.RemoveAll(h.DataDir+"/other")))
	}()
	rt.Mirror(registry.host, registry.URL)
	cri, err := remote.Dial(rt.Socket)
	check(err)
	defer cri.Close()
	ids, layers := map[string]string{}, map[string][]ocispec.Descriptor{}
	nameOf := func(repository string) string { return registry.host + "/" + repository + ":v1" }
	for _, repository := range []string{"web", "discarded", "private", "pinned", "rancher/klipper-lb"} {
		layers[repository] = registry.pushLayered(t, repository, "old "+repository)
		pulled, err := cri.PullImage(t.Context(), &runtimeapi.PullImageRequest{Image: &runtimeapi.ImageSpec{Image: nameOf(repository)}, Auth: &runtimeapi.AuthConfig{Username: "owner", Password: "x"}})
		check(err)
		ids[repository] = pulled.ImageRef
	}
	rt.Ctr("content", "delete", layers["discarded"][0].Digest.String(), layers["discarded"][1].Digest.String())
	rt.Ctr("images", "label", nameOf("pinned"), "io.cri-containerd.pinned=pinned")
	kubelet := filepath.Join(h.Dir, "kubelet-of-k3s")
	write(kubelet+"/image_manager/pulled/sha256-1", fmt.Sprintf(`{"imageRef":%q,"credentialMapping":{"%s/private":{"kubernetesSecrets":[{"uid":"1","namespace":"a","name":"b"}]}}}`, ids["private"], registry.host))

	t.Log("an archive in the folder is older than the image with its tag")
	archive, err := os.ReadFile(writeMarkedImage(t, "skiff.test/own:v1", "old own"))
	check(err)
	write(h.DataDir+"/images/own.tar", string(archive))
	rt.Import(writeMarkedImage(t, "skiff.test/own:v1", "new own"))

	before, downloads := rt.Ctr("images", "list")+rt.Ctr("snapshots", "list"), registry.count("web/blobs")
	for range 2 {
		h.Skiff("migrate", "take-images", h.DataDir, rt.Socket, rt.Root, kubelet)
	}
	eventually(t, "containerd as before", func() error {
		if after := rt.Ctr("images", "list") + rt.Ctr("snapshots", "list"); after != before {
			return fmt.Errorf("before:\n%s\nafter:\n%s", before, after)
		}
		return nil
	})
	blob := "/io.containerd.content.v1.content/blobs/sha256/" + layers["web"][0].Digest.Encoded()
	theirs, err := os.Stat(rt.Root + blob)
	check(err)
	ours, err := os.Stat(h.DataDir + "/containerd" + blob)
	check(err)
	if os.SameFile(theirs, ours) != linked {
		t.Errorf("the blob is a hard link: %v", !linked)
	}

	t.Log("a pod that came along keeps its image although the tag has moved on")
	registry.pushLayered(t, "web", "new web")
	write(h.DataDir+"/registries/"+registry.host+"/hosts.toml", fmt.Sprintf("server = %q\n", registry.URL))
	write(h.DataDir+"/static-pods/old.yaml", fmt.Sprintf(`{"apiVersion":"v1","kind":"Pod","metadata":{"name":"old"},"spec":{"restartPolicy":"Never","containers":[{"name":"c","image":%q,"imagePullPolicy":"Always"}]}}`, nameOf("web")))
	h.Start()
	run := func(pod, image, policy string) {
		h.Kubectl("run", pod, "--restart=Never", "--image", image, "--image-pull-policy", policy)
	}
	run("discarded", nameOf("discarded"), "Never")
	run("own", "skiff.test/own:v1", "Never")
	status, err := cri.ImageStatus(t.Context(), &runtimeapi.ImageStatusRequest{Image: &runtimeapi.ImageSpec{Image: nameOf("pinned")}})
	check(err)
	run("id", ids["pinned"], "Never")
	run("digest", status.Image.RepoDigests[0], "Never")
	run("private", nameOf("private"), "Never")
	awaitMatch(t, h, "^old web$", "skiff", "kubectl", "logs", "old-box")
	awaitMatch(t, h, "^old discarded$", "skiff", "kubectl", "logs", "discarded")
	awaitMatch(t, h, "^old pinned$", "skiff", "kubectl", "logs", "id")
	awaitMatch(t, h, "^old pinned$", "skiff", "kubectl", "logs", "digest")
	awaitMatch(t, h, "^new own$", "skiff", "kubectl", "logs", "own")
	awaitMatch(t, h, "ErrImageNeverPull", "skiff", "kubectl", "get", "pod", "private")
	if n := registry.count("web/blobs"); n != downloads {
		t.Errorf("%d downloads", n-downloads)
	}
	if list := h.Skiff("images", "list"); strings.Contains(list, "klipper") {
		t.Errorf("an image of k3s's own parts came along:\n%s", list)
	}
	run("new", nameOf("web"), "Always")
	awaitMatch(t, h, "^new web$", "skiff", "kubectl", "logs", "new")
	if pruned := h.Skiff("images", "prune", "--dry-run"); strings.Contains(pruned, "/pinned") || !strings.Contains(pruned, "sandbox") {
		t.Errorf("prune: %s", pruned)
	}
}
