package main

import (
	"encoding/json"
	"encoding/pem"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// imageArchive has the container image of skiff.
const imageArchive = "skiff-image.tar"

// writeImage writes an OCI layout with one image for all architectures. containerd, podman, skopeo
// and Docker with its image store read index.json, and other versions of Docker manifest.json.
func (r *release) writeImage() error {
	dir, err := os.MkdirTemp("", "skiff-image.")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	all := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	var docker []dockerImage
	for _, arch := range r.archs {
		img, err := r.archImage(arch)
		if err != nil {
			return err
		}
		all = mutate.AppendManifests(all, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: platform(arch)}})
		d, err := newDockerImage(img, r.imageName()+"-"+arch)
		if err != nil {
			return err
		}
		docker = append(docker, d)
	}
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	if err := path.AppendIndex(all, layout.WithAnnotations(map[string]string{
		"io.containerd.image.name":          "docker.io/library/" + r.imageName(),
		"org.opencontainers.image.ref.name": strings.TrimPrefix(r.imageName(), "skiff:"),
	})); err != nil {
		return err
	}
	manifest, err := json.Marshal(docker)
	if err != nil {
		return err
	}
	if err := path.WriteFile("manifest.json", manifest, 0o644); err != nil {
		return err
	}
	files, err := filesBelow(dir)
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(r.dist, imageArchive), func(w io.Writer) error { return writeTar(w, r.date, files) })
}

// imageName returns the name for Docker, skiff:v0.3.0. Tags have no plus signs.
func (r *release) imageName() string { return "skiff:" + strings.ReplaceAll(r.version, "+", "-") }

func platform(arch string) *v1.Platform {
	p := &v1.Platform{OS: "linux", Architecture: arch}
	if arch == "arm" {
		p.Variant = "v7"
	}
	return p
}

// archImage returns the image for one architecture: skiff, its licenses, and the certificates with which it verifies
// registries.
func (r *release) archImage(arch string) (v1.Image, error) {
	licenses, err := r.licensesFile(arch, "usr/share/licenses/skiff/"+licensesName)
	if err != nil {
		return nil, err
	}
	files := []file{
		{name: "etc/", mode: 0o755}, {name: "etc/ssl/", mode: 0o755}, {name: "etc/ssl/certs/", mode: 0o755},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: certificates()},
		{name: "tmp/", mode: 0o1777},
		{name: "usr/", mode: 0o755}, {name: "usr/bin/", mode: 0o755},
		{name: "usr/bin/skiff", mode: 0o755, path: filepath.Join(r.dist, executable(arch))},
		{name: "usr/share/", mode: 0o755}, {name: "usr/share/licenses/", mode: 0o755}, {name: "usr/share/licenses/skiff/", mode: 0o755},
		{name: "usr/share/licenses/skiff/LICENSE", mode: 0o644, path: "LICENSE"},
		licenses,
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		reader, writer := io.Pipe()
		go func() { writer.CloseWithError(writeTar(writer, r.date, files)) }()
		return reader, nil
	}, tarball.WithCompressedCaching, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	p := platform(arch)
	img, err := mutate.ConfigFile(base, &v1.ConfigFile{
		OS: p.OS, Architecture: p.Architecture, Variant: p.Variant, Created: v1.Time{Time: r.date}, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			Entrypoint: []string{"/usr/bin/skiff"},
			Env:        []string{"PATH=/usr/bin"},
			// Images of containers cannot be unpacked on the overlay file system of this one.
			Volumes:      map[string]struct{}{"/var/lib/skiff": {}},
			ExposedPorts: map[string]struct{}{"6443/tcp": {}},
			Labels: map[string]string{
				"org.opencontainers.image.title": "Skiff", "org.opencontainers.image.version": r.version,
				"org.opencontainers.image.licenses": "Apache-2.0", "org.opencontainers.image.source": strings.TrimSuffix(r.url, "/releases"),
			},
		},
	})
	if err != nil {
		return nil, err
	}
	return mutate.Append(img, mutate.Addendum{Layer: layer, History: v1.History{Created: v1.Time{Time: r.date}, CreatedBy: "make release"}})
}

// certificates returns Mozilla's certificate authorities.
func certificates() []byte {
	var all []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil { // a file cannot express constraints
			all = append(all, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return all
}

// dockerImage is an image in manifest.json, the format of `docker save`.
type dockerImage struct {
	Config           string
	RepoTags, Layers []string
}

func newDockerImage(img v1.Image, name string) (dockerImage, error) {
	manifest, err := img.Manifest()
	if err != nil {
		return dockerImage{}, err
	}
	d := dockerImage{Config: "blobs/sha256/" + manifest.Config.Digest.Hex, RepoTags: []string{name}}
	for _, layer := range manifest.Layers {
		d.Layers = append(d.Layers, "blobs/sha256/"+layer.Digest.Hex)
	}
	return d, nil
}

// filesBelow returns the files below a directory, sorted by name.
func filesBelow(dir string) ([]file, error) {
	var files []file
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		name := strings.TrimPrefix(path, dir+"/")
		if entry.IsDir() {
			files = append(files, file{name: name + "/", mode: 0o755})
		} else {
			files = append(files, file{name: name, mode: 0o644, path: path})
		}
		return nil
	})
	return files, err
}
