package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"skiff/server/api/transcode"
	"skiff/server/registry"
)

// stored is an object to be sent: in its stored encoding, decoded, or both.
type stored struct {
	key      string
	value    []byte
	revision int64
	obj      registry.Object
	// cache is shared by the objects of a list, and nil for others.
	cache *transcode.Cache
}

func (e *endpoint) object(s stored) (registry.Object, error) {
	if s.obj != nil {
		return s.obj, nil
	}
	return e.store.Decode(s.key, s.value, s.revision)
}

// versioned returns the object in the endpoint's version. It sets the object's kind if typed is
// true. The result may be s.obj itself.
func (e *endpoint) versioned(s stored, typed bool) (runtime.Object, error) {
	obj, err := e.object(s)
	if err != nil {
		return nil, err
	}
	return e.fromHub(obj, typed)
}

func (e *endpoint) fromHub(obj registry.Object, typed bool) (runtime.Object, error) {
	var out runtime.Object = obj
	if e.version.FromHub != nil {
		var err error
		if out, err = e.version.FromHub(obj); err != nil {
			return nil, fmt.Errorf("convert %s %s to %s: %w", e.res.Kind, obj.GetName(), e.apiVersion, err)
		}
	}
	if _, ok := out.(runtime.Unstructured); ok || typed {
		out.GetObjectKind().SetGroupVersionKind(e.kind)
	} else {
		out.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{})
	}
	return out, nil
}

// appendObject appends one object as a complete document: JSON with a final newline, YAML, or
// protobuf in its envelope.
func (e *endpoint) appendObject(dst []byte, o output, s stored) ([]byte, error) {
	switch {
	case o.shape == partial:
		return e.appendPartial(dst, o, s)
	case o.media == mediaProtobuf && e.raw && s.value != nil:
		return appendStored(dst, e.apiVersion, e.res.Kind, s.value, s.revision), nil
	case o.media == mediaJSON && !o.pretty:
		if js, ok := e.appendStoredJSON(dst, s, true); ok {
			return append(js, '\n'), nil
		}
	}
	obj, err := e.versioned(s, true)
	if err != nil {
		return nil, err
	}
	return appendAny(dst, o, obj)
}

// appendStoredJSON appends an object's JSON, if that is possible without decoding it. typed is as
// for versioned. A Heavy object takes less memory that way even if it is decoded already.
func (e *endpoint) appendStoredJSON(dst []byte, s stored, typed bool) ([]byte, bool) {
	if !e.raw || e.version.FromHub != nil || s.value == nil || s.obj != nil && !e.res.Heavy {
		return e.store.AppendJSON(dst, s.value, s.revision)
	}
	message := e.message.Load()
	if message == nil {
		message = transcode.For(e.version.New())
		e.message.Store(message)
	}
	var typ metav1.TypeMeta
	if typed {
		typ.APIVersion, typ.Kind = e.apiVersion, e.res.Kind
	}
	return message.AppendJSON(dst, s.value, s.revision, typ, s.cache)
}

// partialMessage reads the metadata of any kind: that is always the first field.
var partialMessage = sync.OnceValue(func() *transcode.Message { return transcode.For(&metav1.PartialObjectMetadata{}) })

// appendPartialJSON is like appendStoredJSON for an object's metadata.
func (e *endpoint) appendPartialJSON(dst []byte, o output, s stored) ([]byte, bool) {
	if !e.store.Protobuf() || s.value == nil {
		return dst, false
	}
	return partialMessage().AppendJSON(dst, s.value, s.revision, o.metaType("PartialObjectMetadata"), s.cache)
}

func (e *endpoint) metadata(s stored) (*metav1.ObjectMeta, error) {
	if s.obj != nil {
		if a, ok := s.obj.(metav1.ObjectMetaAccessor); ok {
			if m, ok := a.GetObjectMeta().(*metav1.ObjectMeta); ok {
				return m, nil
			}
		}
	}
	if s.value == nil {
		value, err := json.Marshal(s.obj)
		if err != nil {
			return nil, err
		}
		var p metav1.PartialObjectMetadata
		err = json.Unmarshal(value, &p)
		return &p.ObjectMeta, err
	}
	return e.store.DecodeMetadata(s.key, s.value, s.revision)
}

func (e *endpoint) partial(o output, s stored) (*metav1.PartialObjectMetadata, error) {
	m, err := e.metadata(s)
	if err != nil {
		return nil, err
	}
	return &metav1.PartialObjectMetadata{TypeMeta: o.metaType("PartialObjectMetadata"), ObjectMeta: *m}, nil
}

func (e *endpoint) appendPartial(dst []byte, o output, s stored) ([]byte, error) {
	if o.media == mediaProtobuf && s.value != nil && e.store.Protobuf() {
		meta, err := registry.MetadataBytes(s.value)
		if err != nil {
			return nil, fmt.Errorf("read stored metadata of %s: %w", s.key, err)
		}
		apiVersion, kind := o.metaGVK("PartialObjectMetadata").ToAPIVersionAndKind()
		dst = appendEnvelope(dst, apiVersion, kind, partialSize(meta, s.revision))
		return append(appendPartialStored(dst, meta, s.revision), envelopeTail...), nil
	}
	p, err := e.partial(o, s)
	if err != nil {
		return nil, err
	}
	return appendAny(dst, o, p)
}

// appendAny appends an object whose kind is set.
func appendAny(dst []byte, o output, obj runtime.Object) ([]byte, error) {
	switch o.media {
	case mediaProtobuf:
		m, ok := obj.(registry.Protobuf)
		if !ok {
			return nil, notAcceptable(fmt.Sprintf("object *%T does not implement the protobuf marshalling interface and cannot be encoded to a protobuf message", obj))
		}
		apiVersion, kind := obj.GetObjectKind().GroupVersionKind().ToAPIVersionAndKind()
		return appendMessage(dst, apiVersion, kind, m)
	case mediaCBOR:
		return appendCBOR(append(dst, selfDescribed...), obj)
	case mediaYAML:
		js, err := json.Marshal(obj)
		if err != nil {
			return nil, err
		}
		y, err := yaml.JSONToYAML(js)
		return append(dst, y...), err
	}
	return appendJSON(dst, obj, o.pretty)
}

// appendJSON appends JSON in upstream's format: with a final newline, unless pretty.
func appendJSON(dst []byte, v any, pretty bool) ([]byte, error) {
	if pretty {
		js, err := json.MarshalIndent(v, "", "  ")
		return append(dst, js...), err
	}
	w := appender{dst}
	err := json.NewEncoder(&w).Encode(v)
	return w.b, err
}

type appender struct{ b []byte }

func (a *appender) Write(p []byte) (int, error) {
	a.b = append(a.b, p...)
	return len(p), nil
}

// reshape converts a complete JSON document to YAML or indented JSON.
func reshape(js []byte, o output) ([]byte, error) {
	if o.media == mediaYAML {
		return yaml.JSONToYAML(js)
	}
	var buf bytes.Buffer
	err := json.Indent(&buf, bytes.TrimSuffix(js, []byte("\n")), "", "  ")
	return buf.Bytes(), err
}

// respond writes one object.
func (c *call) respond(code int, o output, s stored) error {
	c.auditResponse(o, func(again *call, o output) error { return again.respond(code, o, s) })
	if o.shape == table {
		return c.respondTable(code, o, registry.List{}, []stored{s})
	}
	if o.shape == partialList {
		return notAcceptable(fmt.Sprintf("you requested PartialObjectMetadataList, but the requested object is not a list (%s)", c.endpoint.res.Kind))
	}
	b := c.body(code, string(o.media))
	out, err := c.endpoint.appendObject(b.availableBuffer(), o, s)
	if err != nil {
		return err
	}
	if err := b.setBuffered(out); err != nil {
		return ignoreWriteError(err)
	}
	return ignoreWriteError(b.close())
}

// respondObject writes an object that is not stored. Its kind must be set.
func (c *call) respondObject(code int, o output, obj runtime.Object) error {
	if status, ok := obj.(*metav1.Status); ok {
		c.record.Status(status, c.sent)
	}
	c.auditResponse(o, func(again *call, o output) error { return again.respondObject(code, o, obj) })
	b := c.body(code, string(o.media))
	out, err := appendAny(b.availableBuffer(), o, obj)
	if err != nil {
		return err
	}
	if err := b.setBuffered(out); err != nil {
		return ignoreWriteError(err)
	}
	return ignoreWriteError(b.close())
}

// ignoreWriteError drops the error of a write to a client, which only means that the client is
// gone.
func ignoreWriteError(error) error { return nil }
