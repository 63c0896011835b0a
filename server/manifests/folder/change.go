package folder

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"skiff/server/manifests/application"
	"skiff/server/manifests/fileset"
)

// change is a copy that is to be stored.
type change struct {
	name string
	// dropped are the names of the objects that only the stored version has.
	dropped []string
}

func (c change) order() int {
	if !isManifest(c.name) {
		return -1
	}
	return len(c.dropped)
}

// inspect returns nil if it rejects the file.
func (p *pass) inspect(ctx context.Context, name string) (*change, error) {
	if fileset.IsApplication(name) {
		return &change{name: name}, nil
	}
	for _, f := range p.files.Sorted() {
		if f.App != nil && f.App.Node == p.cfg.Server && application.CanChange(f.App, p.scan.path(name)) {
			p.reject(name, fmt.Sprintf("can be changed by the containers of %s, which would so control the cluster: move it, or add :ro to their mount", fileset.Title(f.Name)))
			return nil, nil
		}
	}
	if !isManifest(name) {
		if p.scan.files[name].size == 0 && p.files.Get(name).Stored() {
			p.reject(name, "is empty")
			return nil, nil
		}
		return &change{name: name}, nil
	}
	text, err := p.read(name)
	var objects []string
	if err == nil {
		objects, err = p.cfg.Objects(text)
	}
	if err != nil {
		p.reject(name, explain(err))
		return nil, nil
	}
	before, err := p.storedObjects(ctx, name)
	if err != nil {
		return nil, err
	}
	if len(objects) == 0 && (len(before) > 0 || p.applied[name] != "" && !p.files.Get(name).Known()) { // a power cut or a full disk leaves such files
		p.reject(name, "is empty, so its objects are kept; `skiff manifest remove` deletes them")
		return nil, nil
	}
	kept := map[string]int{}
	for _, o := range objects {
		kept[o]++
	}
	return &change{name, slices.DeleteFunc(before, func(o string) bool { kept[o]--; return kept[o] >= 0 })}, nil
}

func (p *pass) read(name string) ([]byte, error) {
	f, err := open(p.scan.path(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, MaxFile))
}

// storedObjects returns the names of the objects in the cluster's version of a manifest.
func (p *pass) storedObjects(ctx context.Context, name string) ([]string, error) {
	if !isManifest(name) {
		return nil, nil
	}
	var text bytes.Buffer
	if err := p.cfg.Set.Copy(ctx, &text, p.files.Get(name)); err != nil {
		return nil, err
	}
	if p.files.Get(name).App != nil {
		bundle, _ := application.Decode(text.Bytes())
		text = *bytes.NewBufferString(bundle.Objects)
	}
	objects, _ := p.cfg.Objects(text.Bytes()) // it was valid when it was stored
	return objects, nil
}

// postpones reports whether a change must wait, because the objects that it drops may have moved to a file that is unusable.
func (p *pass) postpones(c change) bool {
	if len(c.dropped) == 0 {
		return false
	}
	for _, other := range p.unusable {
		text, _ := p.read(other) // what cannot be read names nothing
		if p.scan.files[other].problem == beingWritten {
			return true
		}
		if i := slices.IndexFunc(c.dropped, func(o string) bool { return Mentions(text, o) }); i >= 0 {
			p.problem(fmt.Sprintf("the change of %s on %s is held back", fileset.Title(c.name), p.cfg.Server),
				fmt.Sprintf("it no longer has %s, which may have moved", c.dropped[i]), "correct "+p.scan.path(other))
			return true
		}
	}
	return false
}

// Mentions reports whether a text, which need not be valid, contains the name of an object.
func Mentions(text []byte, name string) bool {
	inName := func(i int) bool {
		if i < 0 || i >= len(text) {
			return false
		}
		c := text[i]
		return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '-' || c == '_'
	}
	for at := 0; at < len(text); at++ {
		i := bytes.Index(text[at:], []byte(name))
		if i < 0 {
			break
		}
		if at += i; !inName(at-1) && !inName(at+len(name)) {
			return true
		}
	}
	return false
}

func (p *pass) store(ctx context.Context, c change) error {
	if fileset.IsApplication(c.name) {
		return p.storeApplication(ctx, c.name)
	}
	if p.postpones(c) {
		return nil
	}
	f, err := open(p.scan.path(c.name))
	if err != nil {
		return fmt.Errorf("%w: %w", fileset.ErrChanged, err)
	}
	defer f.Close()
	// Otherwise, a power cut could bring the old content back, which would look like another change. Not
	// all file systems can do this.
	_ = f.Sync()
	local := p.scan.files[c.name]
	_, err = p.put(ctx, c.name, fileset.Version{Sum: local.sum, Size: local.size}, f)
	return err
}

// put makes this server's copy the cluster's version, if there is room for it.
func (p *pass) put(ctx context.Context, name string, v fileset.Version, content io.Reader) (stored bool, err error) {
	file := p.files.Get(name)
	total := v.Size - file.Size
	for _, f := range p.files {
		total += f.Size
	}
	if total > maxTotal {
		p.problem(fileset.Title(name)+" cannot be stored", fmt.Sprintf("the cluster's files would exceed %d MiB", maxTotal>>20), "make room with `skiff manifest remove`")
		p.retryAfter(pollInterval)
		return false, nil
	}
	v.Server, v.Time = p.cfg.Server, time.Now().UTC()
	if err := p.cfg.Set.Put(ctx, file, v, content); err != nil {
		return false, err
	}
	p.remember(name)
	p.cfg.Logger.Info("file stored in the cluster", "file", name)
	return true, nil
}
