package objectstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
)

// maxList, in bytes, is enough for the packs of a repository with 2 TB.
const maxList = 64 << 20

// Handler serves a Store to a Client. The arguments are in the query, so that it can have any path.
func Handler(s Store) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := serve(s, w, r); errors.Is(err, fs.ErrNotExist) {
			http.Error(w, err.Error(), http.StatusGone) // a version without the handler answers 404
		} else if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}

func serve(s Store, w http.ResponseWriter, r *http.Request) error {
	ctx, q := r.Context(), r.URL.Query()
	name := q.Get("name")
	switch valid := fs.ValidPath(name) && name != "."; {
	case q.Has("recursive") && (valid || name == ""):
		files, err := s.List(ctx, name, q.Get("recursive") == "true")
		if err != nil {
			return err
		}
		return writeList(w, files)
	case !valid:
		return fmt.Errorf("%.100q is not the name of a file", name)
	case r.Method == http.MethodDelete:
		return s.Remove(ctx, name)
	case r.Method == http.MethodPut:
		err := s.Put(ctx, name, func(w io.Writer) error { return copyLarge(w, r.Body) })
		_, _ = io.CopyN(io.Discard, r.Body, 16<<20) // otherwise, the client gets a broken connection instead of the error
		return err
	}
	offset, _ := strconv.ParseUint(q.Get("offset"), 10, 62) // 0 if it is missing
	length, _ := strconv.ParseUint(q.Get("length"), 10, 62)
	content, err := s.Open(ctx, name, int64(offset), int64(length))
	if err != nil {
		return err
	}
	defer content.Close()
	if copyLarge(w, content) != nil {
		panic(http.ErrAbortHandler) // so that the client notices the missing end
	}
	return nil
}

var buffers = sync.Pool{New: func() any { return new([128 << 10]byte) }}

// copyLarge is io.Copy with fewer system calls, and without garbage.
func copyLarge(w io.Writer, r io.Reader) error {
	buf := buffers.Get().(*[128 << 10]byte)
	defer buffers.Put(buf)
	_, err := io.CopyBuffer(struct{ io.Writer }{w}, struct{ io.Reader }{r}, buf[:])
	return err
}

func writeList(w io.Writer, files []File) error {
	out := json.NewEncoder(w)
	for _, f := range files {
		if err := out.Encode(f); err != nil {
			return err
		}
	}
	return nil
}

// Client is the Store of a Handler.
type Client struct {
	// Location is what URL puts before names.
	Location string
	// Do sends a request to the handler. body may be nil.
	Do func(ctx context.Context, method string, query url.Values, body io.Reader) (*http.Response, error)
}

// URL implements Store.
func (c Client) URL(name string) string { return c.Location + name }

func (c Client) call(ctx context.Context, method string, query url.Values, body io.Reader) (io.ReadCloser, error) {
	resp, err := c.Do(ctx, method, query, body)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusGone {
		return nil, fmt.Errorf("%s: %w", c.URL(query.Get("name")), fs.ErrNotExist)
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	return nil, errors.New(cmp.Or(strings.TrimSpace(string(text)), resp.Status))
}

// Put implements Store.
func (c Client) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := write(w)
		w.CloseWithError(err)
		written <- err
	}()
	body, err := c.call(ctx, http.MethodPut, url.Values{"name": {name}}, r)
	if err == nil {
		body.Close()
	}
	r.Close()
	if failed := <-written; failed != nil && (err == nil || !errors.Is(failed, io.ErrClosedPipe)) {
		return failed
	}
	return err
}

// Open implements Store.
func (c Client) Open(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	return c.call(ctx, http.MethodGet, url.Values{"name": {name}, "offset": {fmt.Sprint(offset)}, "length": {fmt.Sprint(length)}}, nil)
}

// List implements Store. A list that is incomplete is an error.
func (c Client) List(ctx context.Context, dir string, recursive bool) (files []File, err error) {
	body, err := c.call(ctx, http.MethodGet, url.Values{"name": {dir}, "recursive": {strconv.FormatBool(recursive)}}, nil)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	limit := int64(maxList)
	if !recursive {
		limit /= 32
	}
	for in := json.NewDecoder(http.MaxBytesReader(nil, body, limit)); ; {
		var f File
		switch err := in.Decode(&f); {
		case errors.Is(err, io.EOF):
			return files, nil
		case err != nil:
			return nil, fmt.Errorf("list %s: %w", c.URL(dir), err)
		case !fs.ValidPath(f.Name) || int64(len(files)) > limit/64:
			return nil, fmt.Errorf("list %s: invalid answer", c.URL(dir))
		}
		files = append(files, f)
	}
}

// Remove implements Store.
func (c Client) Remove(ctx context.Context, name string) error {
	body, err := c.call(ctx, http.MethodDelete, url.Values{"name": {name}}, nil)
	if err != nil {
		return err
	}
	return body.Close()
}
