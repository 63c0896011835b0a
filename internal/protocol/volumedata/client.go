package volumedata

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"time"

	"skiff/internal/files/objectstore"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumeapi"
)

const (
	// requestTimeout bounds a request that moves no data, and stallTimeout one for a file.
	requestTimeout, stallTimeout = 20 * time.Second, 15 * time.Minute
	maxResponse                  = 4 << 20
)

// Nodes sends requests to the API of nodes.
type Nodes interface {
	// Do sends a request whose URL has only a path and a query.
	Do(node string, req *http.Request) (*http.Response, error)
}

// Client sends the requests of this package.
type Client struct{ Nodes Nodes }

// Report asks a node what it has. about is zero, or names Backups or Images.
func (c Client) Report(ctx context.Context, node string, about Place) (r Report, err error) {
	err = c.call(ctx, node, "report", about, &r)
	return r, err
}

// Activate makes a copy the volume, and returns its path.
func (c Client) Activate(ctx context.Context, a Activation) (path string, err error) {
	if err = c.call(ctx, a.Node, "activate", a, &path); err == nil && (!filepath.IsAbs(path) || filepath.Base(path) != a.Name) {
		return "", fmt.Errorf("node %s has answered with the path of another volume", a.Node)
	}
	return path, err
}

// Retire moves a volume to the trash, under a new name.
func (c Client) Retire(ctx context.Context, node string, v Held) error {
	return c.call(ctx, node, "retire", v, &struct{}{})
}

// Postpone lets the time of a volume in the trash begin again, and keeps it from being erased early.
func (c Client) Postpone(ctx context.Context, node, path string) error {
	return c.call(ctx, node, "postpone", volumeapi.Target{Path: path}, &struct{}{})
}

// Discard removes a copy, if it exists.
func (c Client) Discard(ctx context.Context, d Discard) error {
	return c.call(ctx, d.Node, "discard", d, &struct{}{})
}

// Fence returns when the pods of a volume are certain to stop without a permit, also after a reboot.
func (c Client) Fence(ctx context.Context, node string, f Fence) error {
	return c.call(ctx, node, "fence", f, &struct{}{})
}

// Run runs a job on a node, with access to a store. progress may be nil.
func (c Client) Run(ctx context.Context, node string, job JobRequest, s objectstore.Store, progress func(backupjob.Progress)) (backupjob.Result, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	unanswered := time.AfterFunc(3*requestTimeout, func() { cancel(fmt.Errorf("node %s does not answer", node)) })
	resp, err := c.post(ctx, node, "job", job, http.Header{"Connection": {"Upgrade"}, "Upgrade": {Protocol}})
	if unanswered.Stop(); err != nil {
		return backupjob.Result{}, err
	}
	defer resp.Body.Close()
	conn, ok := resp.Body.(io.ReadWriteCloser)
	if !ok {
		return backupjob.Result{}, fmt.Errorf("node %s has not started the job", node)
	}
	result, err := backupjob.Serve(ctx, conn, s, progress)
	if err != nil {
		err = fmt.Errorf("node %s: %w", node, err)
	}
	return result, err
}

// Store returns the repository in a place, or all files of Backups.
func (c Client) Store(p Place) objectstore.Store {
	location := "node://" + filepath.Join(p.Node, p.Parent, p.Name) + "/"
	return objectstore.Client{Location: location, Do: func(ctx context.Context, method string, q url.Values, body io.Reader) (*http.Response, error) {
		maps.Copy(q, url.Values{"area": {string(p.Area)}, "parent": {p.Parent}, "volume": {p.Name}})
		ctx, cancel := context.WithTimeout(ctx, stallTimeout)
		req, err := http.NewRequestWithContext(ctx, method, Path+"files?"+q.Encode(), body)
		var resp *http.Response
		if err == nil {
			resp, err = c.send(p.Node, req)
		}
		if err != nil {
			cancel()
			return nil, err
		}
		resp.Body = cancelOnClose{resp.Body, cancel}
		return resp, nil
	}}
}

type cancelOnClose struct {
	io.ReadCloser
	cancel func()
}

func (c cancelOnClose) Close() error {
	defer c.cancel()
	return c.ReadCloser.Close()
}

func (c Client) call(ctx context.Context, node, verb string, request, response any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := c.post(ctx, node, verb, request, http.Header{})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return volumeapi.DecodeResponse(resp.Body, maxResponse, response)
}

func (c Client) post(ctx context.Context, node, verb string, request any, header http.Header) (*http.Response, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, Path+verb, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header = header
	return c.send(node, req)
}

func (c Client) send(node string, req *http.Request) (*http.Response, error) {
	resp, err := c.Nodes.Do(node, req)
	if err != nil {
		return nil, fmt.Errorf("cannot reach node %s: %v", node, err)
	}
	upgraded := resp.StatusCode == http.StatusSwitchingProtocols
	if resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusGone || upgraded && req.Header.Get("Upgrade") != "" {
		return resp, nil
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound || upgraded {
		return nil, volumeapi.Errorf(http.StatusNotFound, "node %s runs a version of skiff without backups of volumes: upgrade it", node)
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 600)) // the status says enough
	return nil, volumeapi.Errorf(resp.StatusCode, "node %s: %s", node, bytes.TrimSpace(text))
}
