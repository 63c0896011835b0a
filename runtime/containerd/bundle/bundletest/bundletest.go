// Package bundletest is an image registry for tests, which has the same images in all repositories.
package bundletest

import (
	"io"
	"net/http"
	"path"
	"strconv"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// Registry has content by tag and by digest. It must not be changed while it serves a request.
type Registry map[string]Content

// Content is an index, a manifest or a blob.
type Content struct {
	Type types.MediaType
	Data []byte
}

// Must panics after an error, which images in memory do not have.
func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Add adds an image with its configuration and layers.
func (r Registry) Add(tag string, image v1.Image) {
	r[tag] = Content{Must(image.MediaType()), Must(image.RawManifest())}
	r[Must(image.Digest()).String()] = r[tag]
	r[Must(image.ConfigName()).String()] = Content{Data: Must(image.RawConfigFile())}
	for _, layer := range Must(image.Layers()) {
		r[Must(layer.Digest()).String()] = Content{Data: Must(io.ReadAll(Must(layer.Compressed())))}
	}
}

// AddIndex adds an index without its images.
func (r Registry) AddIndex(tag string, index v1.ImageIndex) {
	r[tag] = Content{Must(index.MediaType()), Must(index.RawManifest())}
	r[Must(index.Digest()).String()] = r[tag]
}

// ServeHTTP implements http.Handler.
func (r Registry) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	content, ok := r[path.Base(request.URL.Path)]
	if !ok {
		http.NotFound(w, request)
		return
	}
	w.Header().Set("Content-Type", string(content.Type))
	w.Header().Set("Content-Length", strconv.Itoa(len(content.Data)))
	_, _ = w.Write(content.Data)
}
