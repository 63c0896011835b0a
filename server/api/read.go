package api

import (
	"k8s.io/apimachinery/pkg/runtime"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/registry"
)

func newDeleteOptions() runtime.Object { return &metav1.DeleteOptions{} }

// get handles GET of one object.
func (c *call) get() error {
	o, err := c.negotiate(c.endpoint.serves)
	if err != nil {
		return err
	}
	var opts metav1.GetOptions
	if c.values != nil {
		if err := metav1.Convert_url_Values_To_v1_GetOptions(&c.values, &opts, nil); err != nil {
			return apierrors.NewBadRequest(err.Error())
		}
	}
	item, err := c.endpoint.store.Read(c.ctx, c.info.Namespace, c.info.Name, opts.ResourceVersion)
	if err == nil && o.shape != partial {
		item, err = c.endpoint.store.Prepared(c.ctx, item)
	}
	if err != nil {
		return err
	}
	return c.respond(200, o, stored{key: item.Key, value: item.Value, revision: item.Revision})
}

// list handles GET of a collection.
func (c *call) list() error {
	o, err := c.negotiate(c.endpoint.serves)
	if err != nil {
		return err
	}
	opts, err := c.listOptions(false)
	if err != nil {
		return err
	}
	listed := &c.endpoint.listed[c.listScope()]
	whole := opts.Limit == 0 && c.info.Name == ""
	if whole && !c.transient.add(listed.Load()) { // before reading, reserve the size of the last list
		return c.tooMany()
	}
	if c.endpoint.res.Heavy && c.info.Name == "" {
		c.spike()
	}
	read, size := opts.registry(c.info.Namespace), int64(0)
	if opts.Continue != "" {
		buffer := chunkBuffers.get()
		defer func() { buffer.release(size) }()
		read.Buffer = *buffer
	}
	var refused bool
	read.Afford = c.transient.follow(&refused)
	list, err := c.endpoint.store.List(c.ctx, read)
	if err != nil {
		return err
	}
	if refused {
		return c.tooMany()
	}
	for i := range list.Items {
		size += int64(len(list.Items[i].Value))
	}
	if whole && opts.selector == (registry.Selector{}) {
		listed.Store(size)
	}
	copies := int64(1)
	if o.pretty && o.shape == table || o.media == mediaYAML { // the whole list is encoded in memory, and then converted
		copies = eventCopies
	}
	if !c.transient.resize(size * copies) {
		return c.tooMany()
	}
	return c.respondList(o, list)
}

func (l *listOptions) registry(namespace string) registry.ListOptions {
	return registry.ListOptions{
		Namespace: namespace, Selector: l.selector, ResourceVersion: l.ResourceVersion,
		Match: l.ResourceVersionMatch, Limit: l.Limit, Continue: l.Continue,
	}
}

// chunkBuffer holds the stored objects of one chunk of a list. The next chunk uses it again, so that a long list does not
// leave its own size as garbage.
type chunkBuffer []byte

// maxChunkBuffer is enough for 500 ordinary pods, in bytes.
const maxChunkBuffer = 4 << 20

var chunkBuffers = largePool[chunkBuffer]{create: func() *chunkBuffer { return new(chunkBuffer) }}

// release returns the buffer to the pool, with room for more than size bytes.
func (b *chunkBuffer) release(size int64) {
	if size > int64(cap(*b)) && size <= maxChunkBuffer {
		*b = make([]byte, size+size/8)
	}
	chunkBuffers.put(b)
}
