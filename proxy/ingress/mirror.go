package ingress

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"time"

	"skiff/internal/network/connlimit"
	"skiff/internal/protocol/ingressconfig"
)

const (
	// maxMirroredBody is the size of the largest body that is held in memory for mirrors.
	maxMirroredBody = 64 << 10
	// maxMirroredHead is the memory for the head of each copy, which can outlive the client's connection.
	maxMirroredHead = 32 << 10
	mirrorTimeout   = 10 * time.Second
)

// mirror sends copies of a request in the background. It leaves out upgrades, large heads, and bodies that are large or of unknown size.
func (f *forwarding) mirror(r *http.Request) {
	if len(f.route.Mirrors) == 0 || !f.mayMultiply() || r.Header.Get("Upgrade") != "" ||
		r.ContentLength < 0 || r.ContentLength > maxMirroredBody || connlimit.HeadSize(r.URL.RequestURI(), r.Header) > maxMirroredHead {
		return
	}
	var body []byte
	if r.Body != nil {
		var err error
		body, err = io.ReadAll(r.Body)
		if r.Body = io.NopCloser(bytes.NewReader(body)); err != nil {
			return // the request fails, because its body is too short
		}
	}
	s, namespace := f.s, f.route.Source.Namespace
	for i := range f.route.Mirrors {
		// All mirrors count as one client, so that slow ones do not take the slots of real requests.
		m := &f.route.Mirrors[i]
		if rand.Float64() >= m.Fraction || !s.requests.take(netip.Addr{}, namespace) {
			continue
		}
		copied := r.Clone(context.Background())
		if f.countHop(copied.Header); body != nil {
			copied.Body = io.NopCloser(bytes.NewReader(body))
		}
		go func() { // ends after mirrorTimeout
			defer s.requests.release(netip.Addr{}, namespace)
			s.sendCopy(copied, &m.Backend)
		}()
	}
}

func (s *server) sendCopy(r *http.Request, b *ingressconfig.Backend) {
	ctx, cancel := context.WithTimeout(r.Context(), mirrorTimeout)
	defer cancel()
	for e := range s.endpoints.of(b).attempts("") {
		if resp, err := s.mirrors.send(r.WithContext(ctx), b, e); err == nil {
			_, _ = io.CopyN(io.Discard, resp.Body, maxMirroredBody) // so that the connection can be reused
			resp.Body.Close()
		}
		return
	}
}
