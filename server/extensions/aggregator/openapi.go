package aggregator

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"

	"skiff/server/api/openapi"
)

// published is one OpenAPI document of a server. It outlasts an outage of the server, as in upstream.
type published struct {
	doc atomic.Pointer[openapi.RemoteDocument]
	// etag and sum identify the last download, even if it was rejected. Only backend.run uses them.
	etag string
	sum  [sha256.Size]byte
}

// OpenAPI returns the OpenAPI documents that the aggregated servers have last published.
func (a *Aggregator) OpenAPI() []openapi.Remote {
	var all []openapi.Remote
	for _, b := range a.all() {
		all = append(all, openapi.Remote{GroupVersion: b.gv, V2: b.v2.doc.Load(), V3: b.v3.doc.Load()})
	}
	return all
}

// refreshOpenAPI downloads the server's OpenAPI documents if they have changed.
func (b *backend) refreshOpenAPI(c *client) error {
	return errors.Join(
		b.refreshDocument(c, "/openapi/v2", &b.v2, func(data []byte) (*openapi.RemoteDocument, error) { return openapi.NewRemoteV2(b.gv, data) }),
		b.refreshDocument(c, "/openapi/v3"+c.discoveryPath(), &b.v3, openapi.NewRemoteV3),
	)
}

func (b *backend) refreshDocument(c *client, path string, p *published, parse func([]byte) (*openapi.RemoteDocument, error)) error {
	got, err := c.download(b.ctx, path, p.etag)
	if status, ok := errors.AsType[*statusError](err); ok && status.code == http.StatusNotModified {
		return nil
	} else if ok && status.code == http.StatusNotFound {
		p.doc.Store(nil)
		p.etag, p.sum = "", [sha256.Size]byte{}
		return nil
	}
	if err != nil {
		return err
	}
	sum := sha256.Sum256(got.body)
	if p.etag = got.etag; sum == p.sum {
		return nil
	}
	doc, err := parse(got.body)
	if err != nil {
		b.cfg.Logger.Warn("ignoring an OpenAPI document of an aggregated API server", "apiservice", b.service.Load().Name, "path", path, "err", fmt.Sprintf("%.512s", err.Error()))
	}
	p.sum = sum
	p.doc.Store(doc)
	return nil
}
