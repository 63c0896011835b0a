package dashboard

import (
	"io"
	"net/http"
	"path"
)

// serveAsset serves a script or a style sheet. It is stored with gzip, and its name contains a hash of its content.
func (p *Page) serveAsset(w http.ResponseWriter, r *http.Request, name string) {
	f, err := p.files.Open(name + ".gz")
	if err != nil {
		http.NotFound(w, r)
		return
	}
	defer f.Close()
	h := w.Header()
	h.Set("Content-Encoding", "gzip") // all browsers accept it, and unpacking would take memory for whoever asks
	h.Set("Content-Type", contentType(name))
	h.Set("Cache-Control", "max-age=31536000, immutable")
	// The file stays in the executable's pages. Only this buffer is on the heap, however slowly the client reads.
	_, _ = io.CopyBuffer(w, f, make([]byte, 8<<10)) // the client may be gone
}

// contentType does not use package mime, which would load the box's tables.
func contentType(name string) string {
	switch path.Ext(name) {
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	}
	return "text/plain; charset=utf-8"
}
