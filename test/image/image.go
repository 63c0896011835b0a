// Package image creates container images without docker or a registry, as archives in the format of
// `docker save`, for the examples and for tests.
//
//	archive, err := image.Image{
//		Name: "skiff.example/web:v1", Arch: runtime.GOARCH, Entrypoint: []string{"/bin/web"},
//		Files: []image.File{{Name: "bin/"}, {Name: "bin/web", Mode: 0o755, Data: program}},
//	}.Archive()
package image

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Image describes an image. Archives are reproducible.
type Image struct {
	// Name includes the tag: skiff.example/web:v1.
	Name string
	// Arch is the architecture of the programs, with Go's name.
	Arch       string
	Entrypoint []string
	Cmd        []string
	// Env has variables in addition to PATH, as NAME=VALUE.
	Env []string
	// User is the user of the container, root by default.
	User string
	// Volumes are the paths that the image declares as VOLUME.
	Volumes []string
	// HealthCheck is the test of its HEALTHCHECK.
	HealthCheck []string
	Files       []File
}

// File is an entry in the image's only layer.
type File struct {
	// Name has no leading slash; that of a directory ends in one.
	Name string
	// Mode is 0755 for directories and 0644 for files by default.
	Mode int64
	Data []byte
	// Owner is the ID of the user and the group.
	Owner int
	// Link is the target of a symbolic link.
	Link string
	// Special, if not 0, is tar.TypeFifo, or tar.TypeChar for the device /dev/null.
	Special byte
}

// Archive returns the image as an archive.
func (i Image) Archive() ([]byte, error) { return Archive(i) }

// Archive returns an archive with several images. Layers with the same files are only stored once.
func Archive(images ...Image) ([]byte, error) {
	var files []File
	var manifests []map[string]any
	add := func(name string, data []byte) {
		if !slices.ContainsFunc(files, func(f File) bool { return f.Name == name }) {
			files = append(files, File{Name: name, Data: data})
		}
	}
	for _, i := range images {
		layer, err := pack(i.Files)
		if err != nil {
			return nil, err
		}
		config, err := json.Marshal(i.config(layer))
		if err != nil {
			return nil, err
		}
		configName, layerName := digest(config)+".json", digest(layer)+".tar"
		add(configName, config)
		add(layerName, layer)
		manifests = append(manifests, map[string]any{"Config": configName, "RepoTags": []string{i.Name}, "Layers": []string{layerName}})
	}
	manifest, err := json.Marshal(manifests)
	if err != nil {
		return nil, err
	}
	return pack(append([]File{{Name: "manifest.json", Data: manifest}}, files...))
}

// config returns the OCI image configuration (image-spec v1).
func (i Image) config(layer []byte) map[string]any {
	settings := map[string]any{"Env": append([]string{"PATH=/bin"}, i.Env...)}
	if i.Entrypoint != nil {
		settings["Entrypoint"] = i.Entrypoint
	}
	if i.Cmd != nil {
		settings["Cmd"] = i.Cmd
	}
	if i.Volumes != nil {
		volumes := map[string]struct{}{}
		for _, path := range i.Volumes {
			volumes[path] = struct{}{}
		}
		settings["Volumes"] = volumes
	}
	if i.HealthCheck != nil {
		settings["Healthcheck"] = map[string]any{"Test": i.HealthCheck}
	}
	if i.User != "" {
		settings["User"] = i.User
	}
	return map[string]any{
		"os": "linux", "architecture": i.Arch, "config": settings,
		"rootfs": map[string]any{"type": "layers", "diff_ids": []string{"sha256:" + digest(layer)}},
	}
}

func pack(files []File) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, f := range files {
		if err := w.WriteHeader(f.header()); err != nil {
			return nil, fmt.Errorf("archive %s: %w", f.Name, err)
		}
		if _, err := w.Write(f.Data); err != nil {
			return nil, fmt.Errorf("archive %s: %w", f.Name, err)
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

func (f File) header() *tar.Header {
	h := &tar.Header{Typeflag: tar.TypeReg, Name: f.Name, Mode: f.Mode, Uid: f.Owner, Gid: f.Owner, Size: int64(len(f.Data))}
	switch {
	case strings.HasSuffix(f.Name, "/"):
		h.Typeflag = tar.TypeDir
	case f.Special != 0:
		h.Typeflag, h.Devmajor, h.Devminor = f.Special, 1, 3
	case f.Link != "":
		h.Typeflag, h.Linkname = tar.TypeSymlink, f.Link
	}
	if h.Mode == 0 {
		h.Mode = 0o644
		if h.Typeflag != tar.TypeReg {
			h.Mode = 0o755
		}
	}
	return h
}

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
