package api

import (
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// metrics serves the node's metrics and those of the process, which include the Go runtime and the
// embedded container runtime.
func metrics(list []prometheus.Collector) http.Handler {
	node := prometheus.NewRegistry()
	node.MustRegister(list...)
	return promhttp.HandlerFor(prometheus.Gatherers{node, prometheus.DefaultGatherer}, promhttp.HandlerOpts{})
}

// collected serves the metrics of one collector, and when the process was started.
func collected(c prometheus.Collector) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(c, newStartTime())
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}

// text serves metrics that write creates in the Prometheus text format. They are written while they are
// created, because they can be several MiB. They are compressed if the client accepts that, since nodes can
// be far away.
func (s *Server) text(write func(io.Writer) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		out := io.Writer(w)
		if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			w.Header().Set("Content-Encoding", "gzip")
			z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
			defer z.Close()
			out = z
		}
		if err := write(out); err != nil {
			s.cfg.Log.Debug("cannot write metrics", "path", r.URL.Path, "err", err)
			panic(http.ErrAbortHandler) // the client must not mistake the part for the whole
		}
	}
}

// usage serves the usage of CPU and memory for the cluster's servers.
func (s *Server) usage(w http.ResponseWriter, r *http.Request) {
	report, err := s.stats.Report(r.Context())
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(report) // the client has disconnected
}

// history serves the usage of the last hours for the cluster's servers.
func (s *Server) history(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	writeJSON(w, s.stats.History(query["pod"], !query.Has("latest")))
}

// RecordUsage keeps the history of the usage up to date. It must be called several times per minute.
func (s *Server) RecordUsage() { s.stats.Record() }
