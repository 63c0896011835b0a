package image

import (
	"bytes"
	"encoding/json"
	"net/http"
	"path"
	"strings"
	"time"
)

const manifestType = "application/vnd.oci.image.manifest.v1+json"

// Registry returns a read-only registry (distribution-spec v1) that has the image with its tag, in every repository.
func (i Image) Registry() (http.Handler, error) {
	layer, err := pack(i.Files)
	if err != nil {
		return nil, err
	}
	config, err := json.Marshal(i.config(layer))
	if err != nil {
		return nil, err
	}
	r := registry{}
	manifest, err := json.Marshal(map[string]any{
		"schemaVersion": 2, "mediaType": manifestType,
		"config": r.add("application/vnd.oci.image.config.v1+json", config),
		"layers": []blob{r.add("application/vnd.oci.image.layer.v1.tar", layer)},
	})
	r[i.Name[strings.LastIndex(i.Name, ":")+1:]] = r.add(manifestType, manifest)
	return r, err
}

// blob is content, whose JSON is its descriptor.
type blob struct {
	MediaType string `json:"mediaType"`
	Digest    string `json:"digest"`
	Size      int    `json:"size"`

	data []byte
}

// registry has content by digest or tag.
type registry map[string]blob

func (r registry) add(mediaType string, data []byte) blob {
	b := blob{mediaType, "sha256:" + digest(data), len(data), data}
	r[b.Digest] = b
	return b
}

func (r registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if b, found := r[path.Base(req.URL.Path)]; found {
		w.Header().Set("Content-Type", b.MediaType)
		w.Header().Set("Docker-Content-Digest", b.Digest)
		http.ServeContent(w, req, "", time.Time{}, bytes.NewReader(b.data))
	} else if req.URL.Path != "/v2/" {
		http.NotFound(w, req)
	}
}
