package containerd_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/kube/apiclient"
	"skiff/internal/protocol/imageshare"
	"skiff/runtime/containerd"
)

func init() { steps["peers"] = stepPeers }

// TestPullFromPeers pulls without a registry from nodes that misbehave.
func TestPullFromPeers(t *testing.T) { newBox(t).step(t, "peers") }

func (m multiPlatform) blob(d string) []byte { return m.blobs[strings.TrimPrefix(d, "sha256:")] }

// own returns the manifest for this box.
func (m multiPlatform) own(t *testing.T) (manifest ocispec.Manifest) {
	t.Helper()
	if err := json.Unmarshal(m.blob(m.manifest), &manifest); err != nil {
		t.Fatal(err)
	}
	return manifest
}

// pullFromPeers pulls an image in a cluster whose nodes claim to have imported it. What they send depends on their names.
func pullFromPeers(t *testing.T, d *containerd.Daemon, name string, m multiPlatform, nodes ...string) (*imageshare.Pull, error) {
	t.Helper()
	server := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		imageshare.Serve(w, r, func(req imageshare.Request) error {
			if path.Base(r.URL.Path) == imageshare.OpFind {
				root := imageshare.Descriptor{MediaType: ocispec.MediaTypeImageIndex, Digest: digest.Digest(m.index), Size: int64(len(m.blob(m.index)))}
				imageshare.Reply(w, imageshare.Answer{Root: root, Holders: nodes})
				return nil
			}
			data := m.blob(req.Digest.String())[req.Offset:]
			switch layer := len(data) > 100_000; {
			case req.Holder == "empty":
				return imageshare.Errorf(http.StatusNotFound, "nothing")
			case req.Holder == "forges-manifests", req.Holder == "forges-layers" && layer:
				data = make([]byte, len(data))
			case req.Holder == "forges-and-dies" && layer:
				data = make([]byte, 1000)
			}
			imageshare.Send(w, bytes.NewReader(data))
			return nil
		})
	})
	peers := (&imageshare.Client{Node: "box", Transport: apiclient.NewTransport(server, nil)}).Begin("default", "web", name, true)
	defer peers.Close()
	_, err := d.Images().PullImage(imageshare.NewContext(testContext(t), peers), &runtimeapi.PullImageRequest{Image: &runtimeapi.ImageSpec{Image: name}})
	return peers, err
}

func stepPeers(t *testing.T, b *box) {
	d, multi := b.daemon(t), newMultiPlatform(t, "peers")
	const name = "127.0.0.1:1/app:v1" // nothing listens there
	peers, err := pullFromPeers(t, d, name, multi, "empty", "forges-manifests", "forges-layers", "forges-and-dies", "honest")
	if err != nil || imageID(t, d, name) != multi.own(t).Config.Digest.String() {
		t.Fatalf("pull: %v; %s", err, peers.Problems())
	}
	for _, want := range []string{"forges-manifests has the image, but failed to send it: it sent wrong", "forges-layers has", "it stopped after 1000 of"} {
		if !strings.Contains(peers.Problems(), want) || strings.Contains(peers.Problems(), "honest") {
			t.Errorf("problems %q, want %q", peers.Problems(), want)
		}
	}
	// All content is here now, so a node could give pods access to it by only saying that it has imported the image.
	if _, err := pullFromPeers(t, d, name, multi, "empty"); err == nil || !strings.Contains(err.Error(), "does not prove that it has it") {
		t.Errorf("pull from a node that only knows the digest: %v", err)
	}
}

// checkThieves pulls images whose registry has the index, and maybe more, but refers to the files of an image on the node.
func checkThieves(t *testing.T, d *containerd.Daemon, private multiPlatform) {
	t.Helper()
	has := map[string][]byte{}
	add := func(kind string, data []byte) map[string]any {
		has["sha256:"+hexSum(data)] = data
		return desc(kind, data)
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		data, found := has[path.Base(r.URL.Path)]
		if !found {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", ocispec.MediaTypeImageIndex)
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
	}))
	defer srv.Close()
	on := func(arch string, manifest map[string]any) map[string]any {
		manifest["platform"] = map[string]string{"os": "linux", "architecture": arch}
		return manifest
	}
	// The thief knows the diff IDs, so it can write a configuration of its own.
	config := append(bytes.Clone(private.blob(private.own(t).Config.Digest.String())), ' ')
	manifest := func(config []byte, layers ...any) map[string]any {
		return on(runtime.GOARCH, add(ocispec.MediaTypeImageManifest, mustJSON(t, map[string]any{
			"schemaVersion": 2, "config": add(ocispec.MediaTypeImageConfig, config), "layers": layers,
		})))
	}
	pull := func(manifests ...any) (string, error) {
		index := add(ocispec.MediaTypeImageIndex, mustJSON(t, map[string]any{"schemaVersion": 2, "manifests": manifests}))
		name := srv.Listener.Addr().String() + "/thief@" + index["digest"].(string)
		_, err := d.PullImage(testContext(t), name, nil, nil)
		return name, err
	}
	stolen := func(arch string) any {
		return on(arch, desc(ocispec.MediaTypeImageManifest, private.blob(private.manifest)))
	}
	similar := cmp.Or(map[string]string{"amd64": "386", "arm64": "arm"}[runtime.GOARCH], foreignArch)
	harmless := tarOf(t, file{"harmless", 0o644, nil})
	for what, m := range map[string]any{
		"the layer's digest":        manifest(config, private.own(t).Layers[0]),
		"only the layer's diff ID":  manifest(config, add(ocispec.MediaTypeImageLayer, harmless)),
		"no layer":                  manifest(config),
		"another platform's digest": stolen(similar),
	} {
		if name, err := pull(m); err == nil || imageID(t, d, name) != "" {
			t.Errorf("an image with %s was pulled: %v", what, err)
		}
	}
	own := mustJSON(t, map[string]any{"os": "linux", "architecture": runtime.GOARCH, "rootfs": map[string]any{"type": "layers", "diff_ids": []string{"sha256:" + hexSum(harmless)}}})
	name, err := pull(manifest(own, add(ocispec.MediaTypeImageLayer, harmless)), stolen(foreignArch))
	if err != nil {
		t.Fatal(err)
	}
	if imageID(t, d, imageshare.Repository(name)+"@"+private.manifest) != "" {
		t.Error("the index gives access to a manifest that it lists for another platform")
	}
	req := imageshare.Request{Image: name, Digest: digest.Digest(private.manifest)}
	if _, err := d.SharedImages().OpenManifest(testContext(t), req, accessOf(imageshare.Access{Public: true})); err == nil {
		t.Error("other nodes get a manifest that the index only lists")
	}
	if _, err := d.Images().RemoveImage(testContext(t), &runtimeapi.RemoveImageRequest{Image: &runtimeapi.ImageSpec{Image: name}}); err != nil {
		t.Fatal(err)
	}
}

func accessOf(a imageshare.Access) imageshare.AccessFunc {
	return func(string, string) imageshare.Access { return a }
}

// checkSharedPull requests a pulled image as other nodes do.
func checkSharedPull(t *testing.T, d *containerd.Daemon, repository string, m multiPlatform) {
	t.Helper()
	store, access, layer := d.SharedImages(), accessOf(imageshare.Access{}), m.own(t).Layers[0].Digest
	valid := imageshare.Request{
		Node: "two", Image: repository + ":v2", Platform: "linux/" + runtime.GOARCH, Root: digest.Digest(m.index),
		Digest: layer, Offset: 10, Proof: imageshare.Prove("two", m.blob(m.manifest)),
	}
	if o, err := store.Offer(testContext(t), valid, access); err != nil || !o.Complete {
		t.Errorf("offer %+v, %v", o, err)
	}
	body, err := store.OpenBlob(testContext(t), valid, access)
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	if got, err := io.ReadAll(body); err != nil || !bytes.Equal(got, m.blob(layer.String())[10:]) {
		t.Errorf("%d bytes of the layer, %v", len(got), err)
	}
	for what, change := range map[string]func(*imageshare.Request){
		"no proof":              func(r *imageshare.Request) { r.Proof = "" },
		"another node's proof":  func(r *imageshare.Request) { r.Node = "three" },
		"the proof of an index": func(r *imageshare.Request) { r.Proof = imageshare.Prove("two", m.blob(m.index)) },
		"another repository":    func(r *imageshare.Request) { r.Image = repository + "2:v1" },
		"a negative offset":     func(r *imageshare.Request) { r.Offset = -1 },
		"a path":                func(r *imageshare.Request) { r.Digest = "sha256:../../etc" },
	} {
		req := valid
		change(&req)
		if _, err := store.OpenBlob(testContext(t), req, access); err == nil {
			t.Errorf("got the layer with %s", what)
		}
	}
	if _, err := store.OpenManifest(testContext(t), valid, access); err == nil {
		t.Error("got the layer as a manifest, which needs no proof")
	}
}

// checkSharedImport checks which names and platforms of imported images other nodes are offered.
func checkSharedImport(t *testing.T, d *containerd.Daemon, m multiPlatform) {
	t.Helper()
	for _, test := range []struct {
		name, arch      string
		found, complete bool
	}{
		{"registry.example/multi:1", runtime.GOARCH, true, true},
		{"registry.example/multi:1", foreignArch, true, true},
		{"registry.example/multi@" + m.foreign, foreignArch, true, true},
		{"registry.example/multi:1", "s390x", true, false},
		{"registry.example/multi:2", runtime.GOARCH, false, false},
		{"docker.io/library/saved:1", runtime.GOARCH, true, true},
		{"docker.io/library/saved:1", foreignArch, true, false},
	} {
		req := imageshare.Request{Image: test.name, Platform: "linux/" + test.arch}
		o, err := d.SharedImages().Offer(testContext(t), req, accessOf(imageshare.Access{Imported: true}))
		if (err == nil) != test.found || o.Complete != test.complete {
			t.Errorf("%s for %s: %+v, %v", test.name, test.arch, o, err)
		}
	}
}
