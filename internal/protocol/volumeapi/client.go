package volumeapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

const (
	requestTimeout = 30 * time.Second
	// maxInventory, enough for 20,000 volumes, and maxError limit a node's response in bytes.
	maxInventory, maxError = 8 << 20, 1 << 10
)

// Nodes sends requests to the API of nodes.
type Nodes interface {
	// Request sends a request to the node's API. body is JSON, or nil.
	Request(ctx context.Context, node, method, path string, body []byte) (*http.Response, error)
}

// Error is a node's answer to a request that has failed.
type Error struct {
	Status  int
	Message string
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an Error.
func Errorf(status int, format string, args ...any) error {
	return &Error{Status: status, Message: fmt.Sprintf(format, args...)}
}

// StatusOf returns the status of an Error, 0 for other errors.
func StatusOf(err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Status
	}
	return 0
}

// Client manages the volumes on nodes. If a node answers with an error, its methods return an Error.
type Client struct{ Nodes Nodes }

// Inventory lists the volumes on a node.
func (c Client) Inventory(ctx context.Context, node string) (i Inventory, err error) {
	err = c.call(ctx, node, http.MethodGet, Path, nil, &i, maxInventory)
	return i, err
}

// Ensure creates a volume on a node, or sets its size.
func (c Client) Ensure(ctx context.Context, node string, req Request) (resp Response, err error) {
	err = c.post(ctx, node, Path, req, &resp)
	return resp, err
}

// Delete moves a volume to the trash. It succeeds if the volume does not exist.
func (c Client) Delete(ctx context.Context, node string, d Deletion) error {
	return c.post(ctx, node, DeletePath, d, nil)
}

// Undelete takes a volume out of the trash, if it is there.
func (c Client) Undelete(ctx context.Context, node, path string) (r Restored, err error) {
	err = c.post(ctx, node, UndeletePath, Undeletion{Target: Target{path}}, &r)
	return r, err
}

// Describe returns what Undelete would, and changes nothing.
func (c Client) Describe(ctx context.Context, node, path string) (r Restored, err error) {
	err = c.post(ctx, node, UndeletePath, Undeletion{Target: Target{path}, DryRun: true}, &r)
	return r, err
}

// Purge erases a volume that is in the trash.
func (c Client) Purge(ctx context.Context, node, path string) error {
	return c.post(ctx, node, PurgePath, Target{path}, nil)
}

func (c Client) post(ctx context.Context, node, path string, request, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	return c.call(ctx, node, http.MethodPost, path, body, response, MaxMessage)
}

func (c Client) call(ctx context.Context, node, method, path string, body []byte, response any, limit int64) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := c.Nodes.Request(ctx, node, method, path, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		return Errorf(resp.StatusCode, "node %s runs a version of skiff without a trash for volumes: upgrade it", node)
	default:
		text, _ := io.ReadAll(io.LimitReader(resp.Body, maxError)) // the status says enough
		return Errorf(resp.StatusCode, "node %s: %s", node, strings.TrimSpace(string(text)))
	}
	if response == nil {
		return nil
	}
	if err := DecodeResponse(resp.Body, limit, response); err != nil {
		return fmt.Errorf("response of node %s: %w", node, err)
	}
	return nil
}
