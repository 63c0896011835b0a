// Package pluginwatcher finds the plugins of a node, such as CSI drivers. A plugin creates a socket in
// the registration directory, at which it offers the service Registration
// (k8s.io/kubelet/pkg/apis/pluginregistration/v1). The name there determines which Handler gets it.
//
//	w := &pluginwatcher.Watcher{Dir: "/var/lib/kubelet/plugins_registry", Log: log, Handlers: map[string]pluginwatcher.Handler{
//		registerapi.CSIPlugin: drivers,
//	}}
//	err := w.Run(ctx)
//
// While no plugin comes or goes, a watcher consists of one inotify descriptor and one goroutine.
package pluginwatcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"skiff/internal/files/dirwatch"
)

// maxSockets limits the entries of the registration directory that are considered.
const maxSockets = 1000

// Plugin is a plugin that has introduced itself.
type Plugin struct {
	Name string
	// Endpoint is the path of the socket at which the plugin offers its services.
	Endpoint string
	// Versions are the supported versions of the plugin's API.
	Versions []string
}

// Handler handles plugins of one type. Calls for the same socket do not overlap.
type Handler interface {
	// Register is called for a new plugin, also if one with the same name is registered already, which
	// it then replaces. DRA plugins only replace one with the same endpoint, because the old one must
	// stay in use if an upgrade fails. The plugin is told about an error, and the call is repeated with a backoff.
	Register(ctx context.Context, p Plugin) error
	// Deregister is called when the plugin's socket has been removed.
	Deregister(ctx context.Context, p Plugin)
}

// Watcher watches a registration directory, which must exist.
type Watcher struct {
	Dir string
	// Handlers are the handlers by plugin type.
	Handlers map[string]Handler
	Log      *slog.Logger

	wg sync.WaitGroup
	mu sync.Mutex
	// sockets are the last registrations, by file name.
	sockets map[string]*registration
	// owners are the registrations of the plugins, by type and name.
	owners map[string]*registration
}

// Run registers plugins until ctx is canceled. It leaves the registered ones registered.
func (w *Watcher) Run(ctx context.Context) error {
	defer w.wg.Wait()
	watch, err := dirwatch.New(w.Dir, dirwatch.Created|dirwatch.Written|dirwatch.Removed)
	if err != nil {
		return err
	}
	defer watch.Close()
	stop := context.AfterFunc(ctx, func() { watch.Close() })
	defer stop()
	w.sockets, w.owners = map[string]*registration{}, map[string]*registration{}
	for {
		if err := w.scan(ctx); err != nil {
			return err
		}
		if _, err := watch.Next(); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return fmt.Errorf("watch for plugins in %s: %w", w.Dir, err)
		}
	}
}

// identity distinguishes a socket from an earlier one with the same name.
type identity struct {
	inode uint64
	made  syscall.Timespec
}

// scan compares the sockets in the directory with those that are known.
func (w *Watcher) scan(ctx context.Context) error {
	found, err := listSockets(w.Dir)
	if err != nil {
		return fmt.Errorf("find plugins: %w", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, id := range found {
		if last := w.sockets[name]; last == nil || last.id != id {
			w.replace(ctx, name, id)
		}
	}
	for name, last := range w.sockets {
		if _, ok := found[name]; !ok && last.id != (identity{}) {
			w.replace(ctx, name, identity{})
		}
	}
	return nil
}

func listSockets(dir string) (map[string]identity, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	entries, err := f.ReadDir(maxSockets)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	found := map[string]identity{}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") || e.Type() != fs.ModeSocket {
			continue
		}
		info, err := e.Info()
		if err != nil {
			continue // it has just been removed
		}
		st := info.Sys().(*syscall.Stat_t)
		found[e.Name()] = identity{st.Ino, st.Ctim}
	}
	return found, nil
}

// replace ends the last registration of a socket and, unless id is zero, begins a new one. w.mu must be
// held.
func (w *Watcher) replace(ctx context.Context, name string, id identity) {
	last := w.sockets[name]
	regCtx, cancel := context.WithCancel(ctx)
	r := &registration{w: w, path: filepath.Join(w.Dir, name), id: id, cancel: cancel, done: make(chan struct{})}
	w.sockets[name] = r
	w.wg.Go(func() {
		defer close(r.done)
		if last != nil {
			last.cancel()
			<-last.done
			last.end(ctx)
		}
		if id != (identity{}) {
			r.run(ctx, regCtx)
			return
		}
		cancel()
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.sockets[name] == r {
			delete(w.sockets, name)
		}
	})
}
