package api

import (
	"net/http"
	"net/http/pprof"

	"skiff/internal/version"
	"skiff/server/api/discovery"
)

// nonResourcePaths returns the handlers of all paths outside the API's resources, except discovery.
func (s *Server) nonResourcePaths() *http.ServeMux {
	mux, results := http.NewServeMux(), newHealthMetrics()
	for _, name := range []string{"healthz", "livez", "readyz"} {
		mux.Handle("/"+name, s.health(name, results))
		mux.Handle("/"+name+"/", s.health(name, results))
	}
	mux.Handle("/metrics", s.metrics.handler())
	mux.Handle("/metrics/slis", results.handler())
	mux.HandleFunc("/version", serveVersion)
	mux.HandleFunc("/version/", serveVersion)
	if s.cfg.Profiling {
		mux.HandleFunc("/debug/pprof/", pprof.Index)
		mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
		mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	}
	if s.cfg.OpenAPI != nil {
		mux.HandleFunc("/openapi/v2", s.openAPIv2)
		mux.HandleFunc("/openapi/v3", s.openAPIv3Index)
		mux.HandleFunc("/openapi/v3/", s.openAPIv3)
	}
	for path, h := range s.cfg.Paths {
		mux.Handle(path, h)
	}
	return mux
}

// nonResource serves discovery and the nonResourcePaths.
func (c *call) nonResource() error {
	doc, ok := discovery.Path(c.r.URL.Path)
	if (ok || c.r.URL.Path == "/") && c.r.Method != http.MethodGet {
		return errNotSupported()
	}
	switch {
	case c.r.URL.Path == "/":
		return c.index()
	case ok:
		return c.discovery(doc)
	}
	h, pattern := c.s.paths.Handler(c.r)
	if pattern == "" {
		return c.pathNotFound()
	}
	h.ServeHTTP(c.w, c.r.WithContext(c.ctx))
	return nil
}

func serveVersion(w http.ResponseWriter, _ *http.Request) {
	js, _ := appendJSON(nil, version.Info(), true) // cannot fail
	w.Header().Set("Skiff-Version", version.Skiff) // the body has only upstream's fields
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(js)
}

// pathNotFound writes a plain 404 page, because clients don't expect a Status for paths outside the
// API groups.
func (c *call) pathNotFound() error {
	http.Error(c.w, "404 page not found", http.StatusNotFound)
	return nil
}
