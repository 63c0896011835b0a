package api

import (
	"encoding/json"
	"errors"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	cbor "k8s.io/apimachinery/pkg/runtime/serializer/cbor/direct"
	"k8s.io/apimachinery/pkg/watch"

	"skiff/server/registry"
)

// selfDescribed is the tag at the start of each document (RFC 8949, section 3.4.6).
const selfDescribed = "\xd9\xd9\xf7"

// The first bytes of data items, to which small lengths are added.
const (
	cborString = 0x40
	cborText   = 0x60
	cborArray  = 0x80
	cborMap    = 0xa0
)

// cborToJSON converts a request body, so that the same limits and rules apply to it.
func cborToJSON(data []byte) ([]byte, error) {
	var content any
	if err := cbor.Unmarshal(data, &content); err != nil {
		return nil, err
	}
	js, err := json.Marshal(content)
	if len(js) > 2*maxBody {
		return nil, errors.New("the body is too large as JSON")
	}
	return js, err
}

// decodedSize estimates the bytes that a document takes as Go values: a map is one byte long, but takes
// hundreds. It does not detect invalid CBOR, which the decoder rejects.
func decodedSize(data []byte) (size int) {
	for len(data) > 0 {
		major, argument := data[0]&0xe0, uint64(data[0]&0x1f)
		data = data[1:]
		switch {
		case argument > 27: // an indefinite length, or the end of one
			argument = 0
		case argument > 23: // 1, 2, 4 or 8 bytes follow
			n := min(1<<(argument-24), len(data))
			argument = 0
			for _, b := range data[:n] {
				argument = argument<<8 | uint64(b)
			}
			data = data[n:]
		}
		switch size += 32; major {
		case cborString, cborText:
			data = data[min(argument, uint64(len(data))):]
		case cborMap:
			size += 320
		}
	}
	return size
}

// appendCBOR appends one data item.
func appendCBOR(dst []byte, v any) ([]byte, error) {
	if u, ok := v.(runtime.Unstructured); ok {
		v = u.UnstructuredContent()
	}
	item, err := cbor.Marshal(v)
	return append(dst, item...), err
}

// appendCBORWord appends a string of less than 24 bytes.
func appendCBORWord(dst []byte, s string) []byte {
	return append(append(dst, cborString+byte(len(s))), s...)
}

// appendCBORFrame wraps an encoded object in a watch event.
func appendCBORFrame(dst []byte, typ watch.EventType, obj []byte) []byte {
	dst = append(append(dst, selfDescribed...), cborMap+2)
	dst = appendCBORWord(appendCBORWord(dst, "type"), string(typ))
	return append(appendCBORWord(dst, "object"), obj...)
}

// respondCBORList writes a list of objects or of their metadata.
func (c *call) respondCBORList(o output, list registry.List) error {
	apiVersion, kind := c.listKind(o)
	head := map[string]any{"apiVersion": apiVersion, "kind": kind, "metadata": listMeta(list)}
	return c.respondCBORItems(200, head, "items", len(list.Items), func(i int) (any, error) {
		s := stored{key: list.Items[i].Key, value: list.Items[i].Value, revision: list.Items[i].Revision}
		if o.shape == partialList {
			return c.endpoint.partial(o, s)
		}
		return c.endpoint.versioned(s, false)
	})
}

// respondCBORTable writes a Table.
func (c *call) respondCBORTable(code int, o output, opts tableOptions, meta metav1.ListMeta, items []stored) error {
	head := map[string]any{"apiVersion": o.metaType("").APIVersion, "kind": "Table", "metadata": meta, "columnDefinitions": c.endpoint.columns()}
	return c.respondCBORItems(code, head, "rows", len(items), func(i int) (any, error) { return c.endpoint.row(o, opts, items[i]) })
}

// respondCBORItems writes a map with the few fields in head, and an array of n items, one at a time.
func (c *call) respondCBORItems(code int, head map[string]any, key string, n int, item func(int) (any, error)) error {
	b := c.body(code, string(mediaCBOR))
	buf, err := appendCBOR(append(b.availableBuffer(), selfDescribed...), head)
	if err != nil {
		return err
	}
	buf[len(selfDescribed)]++ // the number of fields
	buf = appendCBORWord(buf, key)
	array := len(buf)
	if buf, err = appendCBOR(buf, n); err != nil {
		return err
	}
	buf[array] += cborArray // a length is encoded like a number
	for i := range n {
		v, err := item(i)
		if err != nil {
			return err
		}
		if buf, err = appendCBOR(buf, v); err != nil {
			return err
		}
		if b.setBuffered(buf) != nil {
			return nil
		}
		buf = b.availableBuffer()
	}
	_ = b.setBuffered(buf)
	return ignoreWriteError(b.close())
}
