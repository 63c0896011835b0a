package images

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
)

// Client is a client of a Server.
type Client struct {
	path string
	http *http.Client
}

// Dial returns a client for the socket at path. It does not connect yet.
func Dial(path string) *Client {
	return &Client{path, &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", path)
		},
	}}}
}

// List returns all images on the node.
func (c *Client) List(ctx context.Context) (list []Image, err error) {
	err = c.do(ctx, http.MethodGet, "/images", nil, &list)
	return list, err
}

// Import imports the archive read from r, plain or compressed. names are further names for its only
// image.
func (c *Client) Import(ctx context.Context, r io.Reader, names []string) (found Imported, err error) {
	err = c.do(ctx, http.MethodPost, "/import?"+url.Values{"name": names}.Encode(), r, &found)
	return found, err
}

// Pull pulls an image and returns the names under which containers find it.
func (c *Client) Pull(ctx context.Context, r PullRequest) (names []string, err error) {
	err = c.post(ctx, "/pull", r, &names)
	return names, err
}

// Remove removes images.
func (c *Client) Remove(ctx context.Context, r RemoveRequest) (removed Removed, err error) {
	err = c.post(ctx, "/remove", r, &removed)
	return removed, err
}

// Export writes an archive with images to w. After an error, the archive is incomplete.
func (c *Client) Export(ctx context.Context, w io.Writer, r ExportRequest) error {
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	resp, err := c.send(ctx, http.MethodPost, "/export", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(w, resp.Body); err != nil {
		return err
	}
	if text := resp.Trailer.Get(errorTrailer); text != "" {
		return errors.New(text)
	}
	return nil
}

func (c *Client) post(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return c.do(ctx, http.MethodPost, path, bytes.NewReader(body), out)
}

func (c *Client) do(ctx context.Context, method, path string, body io.Reader, out any) error {
	resp, err := c.send(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return json.NewDecoder(resp.Body).Decode(out)
}

// send sends a request and returns a successful response, whose body the caller closes.
func (c *Client) send(ctx context.Context, method, path string, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://skiff"+path, body)
	if err != nil {
		return nil, err
	}
	resp, err := c.http.Do(req)
	if errors.Is(err, os.ErrPermission) {
		return nil, fmt.Errorf("only root can manage images, run this command with sudo: open %s: %w", c.path, os.ErrPermission)
	}
	if errors.Is(err, os.ErrNotExist) || isRefused(err) {
		return nil, fmt.Errorf("no skiff with a container runtime is running for this data directory (nothing listens on %s)", c.path)
	}
	if outer, ok := errors.AsType[*url.Error](err); ok {
		err = outer.Err // the URL says nothing to the user
	}
	if err != nil || resp.StatusCode == http.StatusOK {
		return resp, err
	}
	defer resp.Body.Close()
	msg, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	return nil, errors.New(strings.TrimSpace(string(msg)))
}

func isRefused(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}
