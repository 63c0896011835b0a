package images

import (
	"io"
	"net/http"
	"regexp"
	"strconv"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

var pullPath = regexp.MustCompile(`^/v2/(.+)/(manifests|blobs)/([^/]+)$`)

// ServeHTTP answers the requests of a pull, so that the set can be a mirror of upstream's registry. Specs
// with the pull policy Always need one.
func (s Set) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/v2/" { // CRI-O asks first whether this is a registry
		return
	}
	m := pullPath.FindStringSubmatch(r.URL.Path)
	for tag, image := range s {
		if m == nil || tag.RepositoryStr() != m[1] {
			continue
		}
		reference := m[3]
		if digest, err := image.Digest(); err == nil && m[2] == "manifests" && (reference == tag.TagStr() || reference == digest.String()) {
			serveManifest(w, image, digest)
			return
		}
		if m[2] == "blobs" && serveBlob(w, image, reference) {
			return
		}
	}
	http.NotFound(w, r)
}

func serveManifest(w http.ResponseWriter, image v1.Image, digest v1.Hash) {
	manifest, _ := image.RawManifest() // the digest is that of the manifest, so it exists
	mediaType, _ := image.MediaType()
	w.Header().Set("Content-Type", string(mediaType))
	w.Header().Set("Content-Length", strconv.Itoa(len(manifest)))
	w.Header().Set("Docker-Content-Digest", digest.String())
	_, _ = w.Write(manifest)
}

// serveBlob sends the image's configuration or one of its layers, and reports whether it has the digest.
func serveBlob(w http.ResponseWriter, image v1.Image, digest string) bool {
	hash, err := v1.NewHash(digest)
	if err != nil {
		return false
	}
	layer, err := image.LayerByDigest(hash)
	if err != nil {
		return false
	}
	content, err := layer.Compressed()
	if err != nil {
		return false
	}
	defer content.Close()
	_, _ = io.Copy(w, content) // the client checks the digest
	return true
}
