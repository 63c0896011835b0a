package imageshare

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/opencontainers/go-digest"
)

// Part is an index, a manifest, a configuration or a layer.
type Part struct {
	Digest digest.Digest
	// Size is in bytes. No source can send more.
	Size int64
	// Proof is the result of Pull.Prove for the manifest that lists the part, "" for an index or a manifest.
	Proof string
}

// Open returns the content of a part. It comes from the first holder; when that fails, the next one continues, and
// last the registry, unless that is nil. The caller verifies the digest.
func (p *Pull) Open(ctx context.Context, part Part, registry func() (io.ReadCloser, error)) io.ReadSeekCloser {
	return &download{ctx: ctx, pull: p, part: part, registry: registry}
}

type download struct {
	ctx      context.Context
	pull     *Pull
	part     Part
	registry func() (io.ReadCloser, error)

	offset int64
	// refused are the holders that do not give this part. They may give others.
	refused []string
	// body is the content from offset on, nil if no source is open. node sends it; "" is the registry.
	body io.ReadCloser
	node string
	// whole is true if body began at the beginning.
	whole bool
}

// Read implements io.Reader.
func (d *download) Read(p []byte) (int, error) {
	for d.offset < d.part.Size {
		if d.body == nil {
			if err := d.open(); err != nil {
				return 0, err
			}
		}
		n, err := d.body.Read(p[:min(int64(len(p)), d.part.Size-d.offset)])
		d.count(n)
		if d.node == "" {
			return n, err
		}
		if err != nil && d.offset < d.part.Size {
			d.Close()
			d.failed(err)
		}
		if n > 0 || err == nil {
			return n, nil
		}
	}
	return 0, io.EOF
}

// open opens the next source.
func (d *download) open() error {
	d.pull.locate(d.ctx, false)
	d.whole = d.offset == 0
	for d.ctx.Err() == nil {
		d.pull.mu.Lock()
		req := d.pull.request
		nodes := slices.DeleteFunc(d.pull.usable(), func(node string) bool { return slices.Contains(d.refused, node) })
		d.pull.mu.Unlock()
		if len(nodes) == 0 {
			return d.openRegistry()
		}
		d.node = nodes[0]
		req.Holder, req.Digest, req.Offset, req.Proof = d.node, d.part.Digest, d.offset, d.part.Proof
		body, err := d.pull.stream(d.ctx, req, len(nodes) == 1 && d.registry == nil)
		if err == nil {
			d.body = body
			return nil
		}
		if status, ok := errors.AsType[*StatusError](err); ok && status.Code < http.StatusInternalServerError {
			d.refused = append(d.refused, d.node)
		} else {
			d.failed(err)
		}
	}
	return d.ctx.Err()
}

func (d *download) openRegistry() error {
	if d.node = ""; d.registry == nil {
		return fmt.Errorf("no other node can send %s", d.part.Digest)
	}
	body, err := d.registry()
	if err != nil {
		return err
	}
	if seeker, ok := body.(io.Seeker); ok {
		_, err = seeker.Seek(d.offset, io.SeekStart)
	} else {
		_, err = io.CopyN(io.Discard, body, d.offset)
	}
	if err != nil {
		body.Close()
		return err
	}
	d.body = body
	return nil
}

// failed stops using the current node, unless the download was canceled.
func (d *download) failed(err error) {
	if d.ctx.Err() != nil {
		return
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("it stopped after %d of %d bytes", d.offset, d.part.Size)
	}
	d.pull.mu.Lock()
	defer d.pull.mu.Unlock()
	d.pull.fail(d.node, err)
}

// count records that the current source has sent n bytes.
func (d *download) count(n int) {
	if n == 0 {
		return
	}
	d.offset += int64(n)
	p := d.pull
	p.mu.Lock()
	defer p.mu.Unlock()
	p.received[d.node] += int64(n)
	if d.node == "" {
		p.client.fromRegistries.Add(uint64(n))
		return
	}
	p.client.fromNodes.Add(uint64(n))
	p.senders[d.part.Digest] = ""
	if d.whole && d.offset == d.part.Size {
		p.senders[d.part.Digest] = d.node
	}
}

// Seek implements io.Seeker for io.SeekStart, with which interrupted downloads are continued.
func (d *download) Seek(offset int64, whence int) (int64, error) {
	if whence != io.SeekStart || offset < 0 {
		return 0, errors.ErrUnsupported
	}
	if offset != d.offset {
		d.Close()
		d.offset = offset
	}
	return offset, nil
}

// Close implements io.Closer.
func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	body := d.body
	d.body = nil
	return body.Close()
}
