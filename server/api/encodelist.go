package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/api/transcode"
	"skiff/server/registry"
)

// respondList writes a list one object at a time, to avoid decoding the whole list at once.
func (c *call) respondList(o output, list registry.List) error {
	if o.shape != partialList {
		if err := c.endpoint.store.Prepare(c.ctx, list.Items); err != nil {
			return err
		}
	}
	c.auditResponse(o, func(again *call, o output) error { return again.respondList(o, list) })
	switch {
	case o.shape == partial:
		return notAcceptable(fmt.Sprintf("you requested PartialObjectMetadata, but the requested object is a list (%s)", c.endpoint.res.ListKindName()))
	case o.shape == table:
		items, cache := make([]stored, len(list.Items)), new(transcode.Cache)
		for i, it := range list.Items {
			items[i] = stored{key: it.Key, value: it.Value, revision: it.Revision, cache: cache}
		}
		return c.respondTable(200, o, list, items)
	case o.media == mediaProtobuf && c.endpoint.raw && o.shape == whole:
		return c.respondRawList(list)
	case o.media == mediaProtobuf:
		return c.respondProtobufList(o, list)
	case o.media == mediaCBOR:
		return c.respondCBORList(o, list)
	}
	return c.respondJSONList(o, list)
}

func (c *call) listKind(o output) (apiVersion, kind string) {
	if o.shape == partialList {
		return o.metaGVK("").GroupVersion().String(), "PartialObjectMetadataList"
	}
	return c.endpoint.apiVersion, c.endpoint.res.ListKindName()
}

func listMeta(list registry.List) metav1.ListMeta {
	return metav1.ListMeta{ResourceVersion: strconv.FormatInt(list.Revision, 10), Continue: list.Continue, RemainingItemCount: list.Remaining}
}

// respondRawList writes a protobuf list of the stored bytes, without decoding them.
func (c *call) respondRawList(list registry.List) error {
	apiVersion, kind := c.listKind(output{})
	meta := listMeta(list)
	size := bytesFieldSize(meta.Size())
	for i := range list.Items {
		size += bytesFieldSize(len(list.Items[i].Value) + registry.ResourceVersionSize(list.Items[i].Revision))
	}
	b := c.body(200, string(mediaProtobuf))
	b.length = int64(envelopeSize(apiVersion, kind, size))
	buf, err := appendListHead(b.availableBuffer(), apiVersion, kind, &meta, size)
	if err != nil {
		return err
	}
	for i := range list.Items {
		it := &list.Items[i]
		buf = appendHead(buf, tag2, len(it.Value)+registry.ResourceVersionSize(it.Revision))
		buf = append(buf, it.Value...)
		buf = registry.AppendResourceVersion(buf, it.Revision)
		if b.setBuffered(buf) != nil {
			break
		}
		buf = b.availableBuffer()
	}
	_ = b.setBuffered(append(buf, envelopeTail...))
	return ignoreWriteError(b.close())
}

func appendListHead(dst []byte, apiVersion, kind string, meta *metav1.ListMeta, size int) ([]byte, error) {
	dst = appendEnvelope(dst, apiVersion, kind, size)
	n := meta.Size()
	return appendMarshalled(appendHead(dst, tag1, n), meta, n)
}

// respondProtobufList writes a protobuf list whose objects need conversion, or only their metadata.
func (c *call) respondProtobufList(o output, list registry.List) error {
	apiVersion, kind := c.listKind(o)
	meta := listMeta(list)
	var items []byte
	for _, it := range list.Items {
		var err error
		if items, err = c.appendProtobufItem(items, o, stored{key: it.Key, value: it.Value, revision: it.Revision}); err != nil {
			return err
		}
	}
	b := c.body(200, string(mediaProtobuf))
	buf, err := appendListHead(b.availableBuffer(), apiVersion, kind, &meta, bytesFieldSize(meta.Size())+len(items))
	if err != nil {
		return err
	}
	b.length = int64(len(buf) + len(items) + len(envelopeTail))
	_ = b.setBuffered(buf)
	_, _ = b.Write(items)
	_, _ = b.Write(envelopeTail)
	return ignoreWriteError(b.close())
}

// appendProtobufItem appends one element of a list's items.
func (c *call) appendProtobufItem(dst []byte, o output, s stored) ([]byte, error) {
	if o.shape == partialList && c.endpoint.store.Protobuf() {
		meta, err := registry.MetadataBytes(s.value)
		if err != nil {
			return nil, fmt.Errorf("read stored metadata of %s: %w", s.key, err)
		}
		return appendPartialStored(appendHead(dst, tag2, partialSize(meta, s.revision)), meta, s.revision), nil
	}
	var obj any
	var err error
	if o.shape == partialList {
		obj, err = c.endpoint.partial(o, s)
	} else {
		obj, err = c.endpoint.versioned(s, false)
	}
	if err != nil {
		return nil, err
	}
	m, ok := obj.(registry.Protobuf)
	if !ok {
		return nil, notAcceptable(fmt.Sprintf("%T has no protobuf encoding", obj))
	}
	n := m.Size()
	return appendMarshalled(appendHead(dst, tag2, n), m, n)
}

func (c *call) respondJSONList(o output, list registry.List) error {
	compact := o
	compact.pretty = false
	if o.pretty && o.media == mediaJSON && len(list.Items) > 0 {
		return c.respondPrettyList(compact, list)
	}
	b := c.body(200, string(o.media))
	whole := o.pretty || o.media == mediaYAML
	var buf []byte
	if !whole {
		buf = b.availableBuffer()
	}
	apiVersion, kind := c.listKind(o)
	buf, err := appendJSONHead(buf, apiVersion, kind, listMeta(list))
	if err != nil {
		return err
	}
	buf = append(buf, `,"items":[`...)
	cache := new(transcode.Cache)
	for i, it := range list.Items {
		if i > 0 {
			buf = append(buf, ',')
		}
		if buf, err = c.appendJSONItem(buf, compact, stored{key: it.Key, value: it.Value, revision: it.Revision, cache: cache}); err != nil {
			return err
		}
		if !whole {
			if b.setBuffered(buf) != nil {
				return nil
			}
			buf = b.availableBuffer()
		}
	}
	return c.finishJSON(b, append(buf, "]}\n"...), o)
}

// respondPrettyList indents one item at a time. Browsers and curl get this format without asking for it, and indenting
// a whole list would allocate twenty times its stored size.
func (c *call) respondPrettyList(compact output, list registry.List) error {
	apiVersion, kind := c.listKind(compact)
	js, err := appendJSONHead(nil, apiVersion, kind, listMeta(list))
	if err != nil {
		return err
	}
	var out bytes.Buffer
	if err := json.Indent(&out, append(js, `,"items":[]}`...), "", "  "); err != nil {
		return err
	}
	out.Truncate(out.Len() - len("]\n}"))
	b, cache := c.body(200, string(mediaJSON)), new(transcode.Cache)
	for i, it := range list.Items {
		if i > 0 {
			out.WriteByte(',')
		}
		out.WriteString("\n    ")
		if js, err = c.appendJSONItem(js[:0], compact, stored{key: it.Key, value: it.Value, revision: it.Revision, cache: cache}); err == nil {
			err = json.Indent(&out, js, "    ", "  ")
		}
		if err != nil {
			return err
		}
		if _, err := out.WriteTo(b); err != nil {
			break
		}
	}
	_, _ = b.Write([]byte("\n  ]\n}"))
	return ignoreWriteError(b.close())
}

func (c *call) appendJSONItem(buf []byte, o output, s stored) ([]byte, error) {
	var v any
	var err error
	if o.shape == partialList {
		if js, ok := c.endpoint.appendPartialJSON(buf, o, s); ok {
			return js, nil
		}
		v, err = c.endpoint.partial(o, s)
	} else if js, ok := c.endpoint.appendStoredJSON(buf, s, false); ok {
		return js, nil
	} else {
		v, err = c.endpoint.versioned(s, false)
	}
	if err != nil {
		return nil, err
	}
	if buf, err = appendJSON(buf, v, false); err != nil {
		return nil, err
	}
	return buf[:len(buf)-1], nil // without the newline
}

// appendJSONHead appends the beginning of a JSON list: its type and metadata, without the closing
// brace.
func appendJSONHead(dst []byte, apiVersion, kind string, meta metav1.ListMeta) ([]byte, error) {
	m, err := json.Marshal(meta)
	dst = append(dst, `{"kind":"`...)
	dst = append(dst, kind...)
	dst = append(dst, `","apiVersion":"`...)
	dst = append(dst, apiVersion...)
	dst = append(dst, `","metadata":`...)
	return append(dst, m...), err
}

func (c *call) finishJSON(b *responseBody, js []byte, o output) error {
	if o.pretty || o.media == mediaYAML {
		out, err := reshape(js, o)
		if err != nil {
			return err
		}
		_, _ = b.Write(out)
		return ignoreWriteError(b.close())
	}
	_ = b.setBuffered(js)
	return ignoreWriteError(b.close())
}
