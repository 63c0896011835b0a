package containerd_test

import (
	"bytes"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/containerd"
	"skiff/runtime/containerd/images"
)

func init() { steps["names"] = stepNames }

// TestImageNames imports archives, and checks which names find their images.
func TestImageNames(t *testing.T) { newBox(t).step(t, "names") }

// foreignArch is an architecture that this box does not have.
var foreignArch = map[bool]string{true: "arm64", false: "amd64"}[runtime.GOARCH == "amd64"]

// multiPlatform is an image for this box and for another platform.
type multiPlatform struct {
	blobs                    map[string][]byte
	index, manifest, foreign string // digests
}

func newMultiPlatform(t testing.TB, tag string) multiPlatform {
	t.Helper()
	layer, config := busyboxLayer(t)
	m := multiPlatform{blobs: map[string][]byte{}}
	add := func(kind string, data []byte) map[string]any {
		m.blobs[hexSum(data)] = data
		return desc(kind, data)
	}
	platform := func(arch string, config []byte) (string, map[string]any) {
		d := add("application/vnd.oci.image.manifest.v1+json", mustJSON(t, map[string]any{
			"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "annotations": map[string]string{"tag": tag},
			"config": add("application/vnd.oci.image.config.v1+json", config),
			"layers": []any{add("application/vnd.oci.image.layer.v1.tar+gzip", gzipped(t, layer))},
		}))
		d["platform"] = map[string]string{"os": "linux", "architecture": arch}
		return d["digest"].(string), d
	}
	var own, foreign map[string]any
	m.foreign, foreign = platform(foreignArch, bytes.ReplaceAll(config, []byte(runtime.GOARCH), []byte(foreignArch)))
	m.manifest, own = platform(runtime.GOARCH, config)
	m.index = add("application/vnd.oci.image.index.v1+json", mustJSON(t, map[string]any{
		"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": []any{foreign, own},
	}))["digest"].(string)
	return m
}

// archive returns an OCI layout that names the index.
func (m multiPlatform) archive(t testing.TB, name string) []byte {
	t.Helper()
	top := desc("application/vnd.oci.image.index.v1+json", m.blobs[strings.TrimPrefix(m.index, "sha256:")])
	top["annotations"] = map[string]string{"org.opencontainers.image.ref.name": name}
	files := []file{{"oci-layout", 0o644, []byte(`{"imageLayoutVersion":"1.0.0"}`)}, {"index.json", 0o644, mustJSON(t, map[string]any{"schemaVersion": 2, "manifests": []any{top}})}}
	for _, sum := range slices.Sorted(maps.Keys(m.blobs)) {
		files = append(files, file{"blobs/sha256/" + sum, 0o644, m.blobs[sum]})
	}
	return tarOf(t, files...)
}

func stepNames(t *testing.T, b *box) {
	d := b.daemon(t)
	multi := newMultiPlatform(t, "names")
	other := "sha256:" + hexSum([]byte("another image"))
	for _, test := range []struct {
		name    string
		archive []byte
		names   []string // given by the user
		finds   []string
		not     []string
		warning string
	}{
		{
			"multi-platform image", multi.archive(t, "registry.example/multi:1"), nil,
			[]string{
				"registry.example/multi:1", "registry.example/multi@" + multi.index, "registry.example/multi:1@" + multi.index, "registry.example/multi:2@" + multi.index,
				"registry.example/multi@" + multi.manifest, "registry.example/multi:1@" + multi.manifest,
			},
			[]string{"registry.example/multi@" + multi.foreign, "registry.example/multi@" + other, "registry.example/other@" + multi.index, "registry.example/multi2@" + multi.index}, "",
		},
		{
			"name with tag and digest", multi.archive(t, "both:1@"+multi.index), nil,
			[]string{"both:1", "both@" + multi.index, "docker.io/library/both@" + multi.manifest}, nil, "",
		},
		{
			"name with another digest", multi.archive(t, "wrong:1@"+other), nil,
			[]string{"wrong:1", "wrong@" + multi.index}, []string{"wrong:1@" + other}, "the archive contains a different digest, " + multi.index,
		},
		{
			"docker save", dockerArchive(t, "saved:1"), nil,
			[]string{"saved:1"}, []string{"saved:1@" + multi.index}, "",
		},
		{"docker save of an ID", dockerArchive(t), nil, nil, nil, "the archive has no name for this image"},
		{"docker save of an ID with a given name", dockerArchive(t), []string{"named:1"}, []string{"named:1"}, nil, ""},
		{
			"docker save with a given digest", dockerArchive(t, "given:1"), []string{"given:1@" + other, "registry.example/given:2"},
			[]string{"given:1", "given:1@" + other, "registry.example/given:2"}, []string{"registry.example/given@" + other}, "",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			found, err := d.ImportImages(testContext(t), bytes.NewReader(test.archive), test.names)
			if err != nil {
				t.Fatal(err)
			}
			if warnings := strings.Join(found.Warnings, "\n"); (warnings == "") != (test.warning == "") || !strings.Contains(warnings, test.warning) {
				t.Errorf("warnings %q, want %q", warnings, test.warning)
			}
			for _, name := range append(test.finds, found.Names...) {
				if imageID(t, d, name) == "" {
					t.Errorf("%s does not find the image; it has the names %v", name, found.Names)
				}
			}
			for _, name := range test.not {
				if id := imageID(t, d, name); id != "" {
					t.Errorf("%s finds %s", name, id)
				}
			}
		})
	}
	checkSharedImport(t, d, multi)
	testExport(t, d, multi)
}

func imageID(t *testing.T, d *containerd.Daemon, name string) string {
	t.Helper()
	resp, err := d.Images().ImageStatus(testContext(t), &runtimeapi.ImageStatusRequest{Image: &runtimeapi.ImageSpec{Image: name}})
	if err != nil {
		t.Fatal(err)
	}
	return resp.GetImage().GetId()
}

// testExport removes an image and restores it with all its names from an archive.
func testExport(t *testing.T, d *containerd.Daemon, multi multiPlatform) {
	var archive bytes.Buffer
	if err := d.ExportImages(testContext(t), &archive, images.ExportRequest{Names: []string{"registry.example/multi:1", "saved:1"}}); err != nil {
		t.Fatal(err)
	}
	names := []string{"registry.example/multi:1", "registry.example/multi@" + multi.index, "wrong:1", "both@" + multi.manifest, "saved:1"}
	removed, err := d.RemoveImages(testContext(t), images.RemoveRequest{}, nil)
	if err != nil || removed.Freed < int64(len(multi.blobs[strings.TrimPrefix(multi.manifest, "sha256:")])) {
		t.Errorf("prune: %+v, %v", removed, err)
	}
	for _, name := range names {
		if imageID(t, d, name) != "" {
			t.Errorf("%s exists after prune, which removed %v", name, removed.Names)
		}
	}
	found, err := d.ImportImages(testContext(t), &archive, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if imageID(t, d, name) == "" {
			t.Errorf("%s does not exist after import, only %v", name, found.Names)
		}
	}
}
