package api

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/http"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/api/discovery"
)

// discovery writes a discovery document.
func (c *call) discovery(req discovery.Request) error {
	docs, err := c.documents(req)
	if err != nil {
		return err
	}
	root := req.Group == "" && req.Version == ""
	if root {
		if m, ok := c.wantsAggregated(); ok {
			return c.aggregated(m, docs.Aggregated(req.Legacy))
		}
	}
	o, err := c.negotiate(nil)
	if err != nil {
		return err
	}
	var doc runtime.Object
	found := true
	switch {
	case root && req.Legacy:
		doc = docs.Versions(c.r.Host)
	case root:
		doc = docs.Groups()
	case req.Version == "":
		doc, found = docs.Group(req.Group)
	default:
		doc, found = docs.Resources(req.Group, req.Version)
	}
	if !found && (req.Legacy || c.s.routes.Load().serves(req.Group)) {
		return errNoSuchPath()
	}
	if !found {
		return c.pathNotFound()
	}
	if root && o.media == mediaProtobuf {
		doc.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{Version: "v1", Kind: doc.GetObjectKind().GroupVersionKind().Kind})
	}
	return c.respondObject(http.StatusOK, o, doc)
}

// wantsAggregated reports whether the client prefers aggregated discovery, and in which media type.
func (c *call) wantsAggregated() (media, bool) {
	for _, cl := range parseAccept(c.r.Header.Get("Accept")) {
		switch {
		case cl.as == discovery.AggregatedKind && cl.media == "":
			return mediaJSON, true
		case cl.as == discovery.AggregatedKind && cl.media != mediaYAML:
			return cl.media, true
		case cl.as.Empty():
			return "", false
		}
	}
	return "", false
}

// aggregated writes aggregated discovery, or 304 Not Modified if the client's ETag matches.
func (c *call) aggregated(m media, doc runtime.Object) error {
	body, err := appendAny(nil, output{media: m}, doc)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(body)
	etag := `"` + hex.EncodeToString(sum[:]) + `"`
	c.w.Header().Set("Etag", etag)
	c.w.Header().Set("Vary", "Accept")
	if c.r.Header.Get("If-None-Match") == etag {
		c.w.WriteHeader(http.StatusNotModified)
		return nil
	}
	gvk := discovery.AggregatedKind
	typ := string(m) + ";g=" + gvk.Group + ";v=" + gvk.Version + ";as=" + gvk.Kind
	return ignoreWriteError(c.send(http.StatusOK, typ, body))
}

// index writes the list of served paths for requests to "/".
func (c *call) index() error {
	paths := []string{"/api", "/apis", "/healthz", "/livez", "/metrics", "/readyz", "/version"}
	docs, err := c.documents(discovery.Request{})
	if err != nil {
		return err
	}
	for _, v := range docs.Versions("").Versions {
		paths = append(paths, "/api/"+v)
	}
	for _, g := range docs.Groups().Groups {
		paths = append(paths, "/apis/"+g.Name)
		for _, v := range g.Versions {
			paths = append(paths, "/apis/"+v.GroupVersion)
		}
	}
	paths = slices.AppendSeq(paths, maps.Keys(c.s.cfg.Paths))
	if c.s.cfg.OpenAPI != nil {
		paths = append(paths, "/openapi/v2", "/openapi/v3")
	}
	slices.Sort(paths)
	js, err := appendJSON(nil, map[string][]string{"paths": paths}, true)
	if err != nil {
		return err
	}
	return ignoreWriteError(c.send(http.StatusOK, string(mediaJSON), js))
}
