package oidc

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"skiff/internal/files/dirwatch"
)

// Follow reloads the configuration file whenever it changes, until ctx ends. text is its initial
// content. An invalid file is ignored.
func (a *Authenticator) Follow(ctx context.Context, path string, text []byte) error {
	// Watch the directory, because editors and configuration management replace files.
	w, err := dirwatch.New(filepath.Dir(path), dirwatch.Written)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = w.Close() })()
	for {
		if now := a.reload(path, text); now != nil {
			text = now
		}
		if err := await(w, filepath.Base(path)); err != nil {
			_ = w.Close()
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
	}
}

// await waits for a change that may concern the file. In a mounted ConfigMap, the file is a link
// into ..data.
func await(w *dirwatch.Watch, name string) error {
	for {
		names, err := w.Next()
		if err != nil || slices.ContainsFunc(names, func(n string) bool { return n == name || n == "" || n == "..data" }) {
			return err
		}
	}
}

// reload applies the file if it has changed. It returns the new content, nil if there is none.
func (a *Authenticator) reload(path string, before []byte) []byte {
	text, err := os.ReadFile(path)
	if err != nil || bytes.Equal(text, before) {
		return nil // a missing file is about to be replaced
	}
	cfg, err := Parse(text, a.cfg.OwnIssuers...)
	if err == nil && !reflect.DeepEqual(cfg.Anonymous, a.cfg.Authentication.Anonymous) {
		err = errors.New("anonymous: changes require a restart")
	}
	if err == nil {
		err = a.use(cfg)
	}
	if err != nil {
		a.cfg.Logger.Error("cannot use the new authentication-config, keeping the previous one", "path", path, "err", err)
		return text
	}
	a.cfg.Logger.Info("reloaded authentication-config", "path", path, "issuers", len(cfg.JWT))
	return text
}
