package imageshare

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/metric"
)

// AccessFunc returns who may use the image with an ID, as an image of that repository.
type AccessFunc func(repository, id string) Access

// Store is the images of a node. Its methods return a *StatusError for what the node does not have or does not give.
type Store interface {
	Offer(ctx context.Context, r Request, access AccessFunc) (Offer, error)
	// OpenManifest returns an index or a manifest of the image. The server has checked that the node may have it.
	OpenManifest(ctx context.Context, r Request, access AccessFunc) (io.ReadCloser, error)
	// OpenBlob returns a configuration or a layer of the image, if the proof is that of a manifest that lists it.
	OpenBlob(ctx context.Context, r Request, access AccessFunc) (io.ReadCloser, error)
}

// Holder serves NodePath to the cluster's servers. The caller authenticates and authorizes them.
type Holder struct {
	// Store is nil if the node's runtime has no access to the content of images.
	Store  Store
	Access AccessFunc

	// turns are used if this node is a server's, to coordinate the servers.
	turns Turns
	sent  atomic.Uint64
}

// ServeHTTP implements http.Handler.
func (h *Holder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	Serve(w, r, func(req Request) error {
		switch op := strings.TrimPrefix(r.URL.Path, NodePath); {
		case op == OpTurn:
			h.turn(r.Context(), w, req)
			return nil
		case h.Store == nil:
			return Errorf(http.StatusNotFound, "nodes with an external container runtime do not share images")
		case op == OpOffer:
			offer, err := h.Store.Offer(r.Context(), req, h.Access)
			if err == nil {
				Reply(w, offer)
			}
			return err
		case op == OpManifest:
			return h.send(r.Context(), w, req, h.Store.OpenManifest)
		case op == OpBlob:
			return h.send(r.Context(), w, req, h.Store.OpenBlob)
		}
		return Errorf(http.StatusNotFound, "unknown operation")
	})
}

// turn answers with a Turn, which lasts as long as the request.
func (h *Holder) turn(ctx context.Context, w http.ResponseWriter, req Request) {
	ctx, cancel := context.WithTimeout(ctx, MaxWait)
	defer cancel()
	Flush(w)
	turn, end := h.turns.Take(ctx, req)
	defer end(req.Node)
	if Reply(w, turn); turn.Mine {
		<-ctx.Done()
	}
}

func (h *Holder) send(ctx context.Context, w http.ResponseWriter, req Request, open func(context.Context, Request, AccessFunc) (io.ReadCloser, error)) error {
	content, err := open(ctx, req, h.Access)
	if err != nil {
		return err
	}
	defer content.Close()
	h.sent.Add(uint64(Send(w, content)))
	return nil
}

var descSent = prometheus.NewDesc("skiff_image_sent_bytes_total", "Bytes of images that this node has sent to other nodes.", nil, nil)

// Describe implements prometheus.Collector.
func (h *Holder) Describe(ch chan<- *prometheus.Desc) { ch <- descSent }

// Collect implements prometheus.Collector.
func (h *Holder) Collect(ch chan<- prometheus.Metric) { ch <- metric.Counter(descSent, h.sent.Load()) }
