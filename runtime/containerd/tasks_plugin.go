package containerd

import (
	"fmt"
	"slices"

	"github.com/containerd/containerd/v2/core/events"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"

	"skiff/runtime/containerd/tasks"
)

// adaptPlugins puts package tasks in front of containerd's task runtime, and gives CRI another directory. Other
// plugins find these by their IDs, so their registrations have to be replaced.
func adaptPlugins(c *Config) {
	all := registry.Graph(func(*plugin.Registration) bool { return false })
	registry.Reset()
	for _, r := range all {
		if r.Type == plugins.RuntimePluginV2 {
			newShims := r.InitFn
			r.Requires = append(slices.Clip(r.Requires), plugins.EventPlugin)
			r.InitFn = func(ic *plugin.InitContext) (any, error) { return newTaskRuntime(ic, c, newShims) }
		}
		if initCRI := r.InitFn; r.Type == plugins.CRIServicePlugin && r.ID == "runtime" {
			r.InitFn = func(ic *plugin.InitContext) (any, error) {
				ic.Properties[plugins.PropertyRootDir] = c.criRoot()
				return initCRI(ic)
			}
		}
		registry.Register(&r)
	}
}

func newTaskRuntime(ic *plugin.InitContext, c *Config, newShims func(*plugin.InitContext) (any, error)) (any, error) {
	instance, err := newShims(ic)
	if err != nil {
		return nil, err
	}
	exchange, err := ic.GetSingle(plugins.EventPlugin)
	if err != nil {
		return nil, err
	}
	shims, isRuntime := instance.(tasks.Shims)
	publisher, isPublisher := exchange.(events.Publisher)
	if !isRuntime || !isPublisher {
		return nil, fmt.Errorf("the task plugin (%T) or the event plugin (%T) has an unexpected type", instance, exchange)
	}
	return tasks.New(ic.Context, tasks.Config{
		Dir: c.monitoredBundles(), Monitor: c.Monitor, Runc: c.Runc, SystemRunc: c.SystemRunc, RuncRoot: c.runcRoot(), Namespace: namespace,
		Events: publisher, StageShim: c.StageShim, Logger: c.Logger,
	}, shims)
}
