package pluginwatcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	registerapi "k8s.io/kubelet/pkg/apis/pluginregistration/v1"

	"skiff/internal/chans"
)

const (
	// A plugin creates its socket shortly before it listens.
	firstRetry = 10 * time.Millisecond
	maxRetry   = time.Minute
	// silentRetries is the number of failures that are expected while a plugin starts.
	silentRetries = 5
	// callTimeout limits the calls to the service Registration.
	callTimeout = 5 * time.Second
	// maxMessage limits what a plugin can say about itself, in bytes.
	maxMessage = 64 << 10
)

// registration is what is known about one socket.
type registration struct {
	w      *Watcher
	path   string
	id     identity // zero for a socket that no longer exists
	cancel context.CancelFunc
	done   chan struct{} // closed when run has returned

	// The plugin, if it is registered.
	handler Handler
	key     string
	plugin  Plugin
}

// run registers the plugin. It retries until that succeeds or ctx is canceled. watch is canceled when the
// watcher stops.
func (r *registration) run(watch, ctx context.Context) {
	delay := firstRetry
	for failures := 1; ; failures++ {
		err := r.register(watch, ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		if failures == silentRetries || delay == maxRetry {
			r.w.Log.Warn("cannot register plugin, retrying", "socket", r.path, "err", err)
		}
		if !chans.Sleep(ctx, delay) {
			return
		}
		delay = min(2*delay, maxRetry)
	}
}

func (r *registration) register(watch, ctx context.Context) error {
	conn, err := Dial(r.path, maxMessage)
	if err != nil {
		return err
	}
	defer conn.Close()
	client := registerapi.NewRegistrationClient(conn)
	infoCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	info, err := client.GetInfo(infoCtx, &registerapi.InfoRequest{})
	if err != nil {
		return fmt.Errorf("get information about the plugin: %w", err)
	}
	err = r.accept(ctx, info)
	status := &registerapi.RegistrationStatus{PluginRegistered: err == nil}
	if err != nil {
		status.Error = err.Error()
	}
	statusCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, statusErr := client.NotifyRegistrationStatus(statusCtx, status)
	if err == nil && statusErr != nil {
		r.end(watch) // the plugin does not know that it is registered
	}
	return errors.Join(err, statusErr)
}

// accept passes the plugin to the handler for its type.
func (r *registration) accept(ctx context.Context, info *registerapi.PluginInfo) error {
	handler := r.w.Handlers[info.Type]
	if handler == nil {
		return fmt.Errorf("no handler registered for plugin type: %s at socket %s", info.Type, r.path)
	}
	p := Plugin{Name: info.Name, Endpoint: cmp.Or(info.Endpoint, r.path), Versions: info.SupportedVersions}
	if err := handler.Register(ctx, p); err != nil {
		return fmt.Errorf("plugin registration failed with err: %w", err)
	}
	r.w.mu.Lock()
	defer r.w.mu.Unlock()
	r.handler, r.plugin, r.key = handler, p, info.Type+"/"+info.Name
	if info.Type == registerapi.DRAPlugin {
		r.key += "/" + p.Endpoint
	}
	r.w.owners[r.key] = r
	return nil
}

// end deregisters the plugin, unless another socket has registered the same one since, as happens while
// a driver is upgraded.
func (r *registration) end(watch context.Context) {
	r.w.mu.Lock()
	owns := r.handler != nil && r.w.owners[r.key] == r
	if owns {
		delete(r.w.owners, r.key)
	}
	r.w.mu.Unlock()
	if owns && watch.Err() == nil {
		r.handler.Deregister(watch, r.plugin)
	}
}
