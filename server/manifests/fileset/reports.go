package fileset

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"

	"skiff/store"
)

// Problem is something that an administrator has to correct.
type Problem struct {
	// What is wrong, and what to Do, each as a sentence without the capital letter and the period.
	What string `json:"what"`
	// Detail may quote a file.
	Detail string `json:"detail,omitempty"`
	Do     string `json:"do"`
}

// NewProblem returns a problem whose detail is one line of limited length.
func NewProblem(what, detail, do string) Problem {
	const maxDetail = 500
	detail = strings.Join(strings.Fields(detail), " ")
	return Problem{what, strings.ToValidUTF8(detail[:min(len(detail), maxDetail)], ""), do}
}

// MaxProblems limits lists of problems.
const MaxProblems = 100

// Title returns how messages call a file, such as "the manifest apps/web.yaml".
func Title(name string) string {
	if short, ok := strings.CutPrefix(name, Manifests); IsApplication(name) {
		return "the Compose application " + path.Dir(short)
	} else if ok {
		return "the manifest " + short
	}
	return "the file " + name
}

// Report is what a server says about its folders.
type Report struct {
	DataDir  string    `json:"dataDir"`
	Problems []Problem `json:"problems,omitempty"`
}

// Reports returns the reports by server.
func (s Set) Reports(ctx context.Context) (map[string]Report, error) {
	return Load[Report](ctx, s, reportsPrefix)
}

// SetReport replaces a server's report. Nil deletes it.
func (s Set) SetReport(ctx context.Context, server string, r *Report) error {
	return Save(ctx, s, reportsPrefix+server, r)
}

// Load returns the values that Save has written with a prefix, by the rest of their keys.
func Load[T any](ctx context.Context, s Set, prefix string) (map[string]T, error) {
	list, err := s.Store.List(ctx, prefix, store.ListOptions{})
	if err != nil {
		return nil, err
	}
	all := map[string]T{}
	for _, item := range list.Items {
		var value T
		if err := json.Unmarshal(item.Value, &value); err != nil {
			return nil, fmt.Errorf("%s: %w", item.Key, err)
		}
		all[strings.TrimPrefix(item.Key, prefix)] = value
	}
	return all, nil
}

// Save writes a value as JSON, or deletes the key if it is nil. It writes nothing if that changes nothing.
func Save[T any](ctx context.Context, s Set, key string, value *T) error {
	item, _, err := s.Store.Get(ctx, key, store.ReadOptions{})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	op := store.Op{Key: key, Expect: store.AnyRevision}
	if value != nil {
		if op.Value, err = json.Marshal(value); err != nil {
			return err
		}
	}
	if bytes.Equal(op.Value, item.Value) {
		return nil
	}
	_, err = s.Store.Txn(ctx, op)
	return err
}
