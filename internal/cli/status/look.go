package status

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/kubernetes"

	"skiff/internal/cli/check"
	"skiff/internal/files/datadir"
	"skiff/internal/host/mounts"
	"skiff/internal/host/runstate"
	"skiff/runtime/containerd/images"
	"skiff/server/cluster/membership"
)

// Options configures Look.
type Options struct {
	Instance Instance
	// Client reads the cluster, as administrator on a server, and as the node on an agent. It is nil if
	// there are no credentials for that.
	Client kubernetes.Interface
	// Checks are the checks of `skiff check` for this server or agent.
	Checks []check.Check
	// Misconfigured is the error of the configuration with which the next start would fail, nil if there
	// is none.
	Misconfigured error
	// BackupInterval is the time between a server's regular backups, 0 for none.
	BackupInterval time.Duration
	Now            time.Time
	// Public leaves out the messages that may quote the values of charts, or manifests.
	Public bool
}

var onlyRoot = Problem{"only root may see what is running on this box", "run this with sudo"}

// Look reports the state of the server or agent on this box, as far as it can find out until ctx ends.
func Look(ctx context.Context, o Options) *Report {
	r := reportOf(&o)
	sources := []source{process, configuration, box, archives}
	if err := membership.Superseded(o.Instance.DataDir); err != nil {
		// The start of such a server never finishes, and what its state says is no longer true.
		r.superseded = true
		sources = slices.Insert(sources, 0, func(context.Context, *Options, *Report) []Problem {
			return []Problem{{"this server refuses writes: " + err.Cause(), err.Advice()}}
		})
	} else if o.Client != nil && r.Running && (r.Phase == runstate.Ready || r.Phase == "") {
		sources = append(sources, cluster)
	}
	r.Problems = join(ctx, &o, r, sources)
	if r.Problems == nil {
		r.Problems = []Problem{} // in JSON, a list
	}
	return r
}

// source is a source of problems. It may set its own fields of the report.
type source func(context.Context, *Options, *Report) []Problem

// join asks sources concurrently, and returns their problems in order.
func join(ctx context.Context, o *Options, r *Report, sources []source) []Problem {
	found := make([][]Problem, len(sources))
	var wg sync.WaitGroup
	for i, look := range sources {
		wg.Go(func() { found[i] = look(ctx, o, r) })
	}
	wg.Wait()
	return slices.Concat(found...)
}

// reportOf returns the report with what the process has published.
func reportOf(o *Options) *Report {
	i := &o.Instance
	r := &Report{Role: i.Role(), Running: i.Running, DataDir: i.DataDir, unknown: i.Hidden && i.Role() == "", unchecked: i.Hidden && o.Client == nil}
	if i.Marker != nil {
		r.Version, r.Node = i.Marker.Skiff, i.Marker.Node
	}
	s := i.State
	if s == nil || i.Running && !s.Running() { // a process of an earlier version runs
		return r
	}
	r.Phase, r.Version, r.Since, r.URL, r.Dashboard, r.Witness = s.Phase, s.Version, s.Since, s.URL, s.Dashboard, s.Witness
	if s.Node != "" {
		r.Node = s.Node
	}
	if len(s.Steps) > 0 {
		r.step = s.Steps[len(s.Steps)-1].Name
	}
	return r
}

// process reports that the server or agent does not run, or has failed before.
func process(_ context.Context, o *Options, r *Report) []Problem {
	i := &o.Instance
	if err := datadir.CheckDisks(i.DataDir); errors.As(err, new(*mounts.MissingError)) {
		what, do, _ := strings.Cut(err.Error(), ": ")
		return []Problem{{what, do}}
	}
	switch {
	case r.unknown:
		return []Problem{onlyRoot}
	case i.Role() == "":
		return []Problem{{"nothing is running", "to start a cluster: skiff install; to join one: skiff install --server URL --token TOKEN"}}
	case !i.Running:
		return []Problem{{i.ended(o.Now), "start it: " + i.Start + i.seeLog()}}
	case i.State != nil && i.State.Phase == runstate.Starting && i.State.Before != nil:
		return []Problem{{"the last start failed: " + firstLine(i.State.Before.Error), "correct this, if the start fails again" + i.seeLog()}}
	case r.Phase == runstate.Starting && !r.Since.IsZero() && o.Now.Sub(r.Since) > patience && !r.superseded:
		return []Problem{{"the start has not finished", "find out what it is waiting for" + i.seeLog()}}
	case i.State != nil && i.State.ServerDown && o.Client == nil:
		return []Problem{{"no server answered when the agent started", "check the servers, and the network"}}
	}
	return nil
}

func (i *Instance) seeLog() string {
	if i.Log == "" {
		return ""
	}
	return "; its log: " + i.Log
}

// configuration reports mistakes in the configuration before the next start finds them.
func configuration(_ context.Context, o *Options, _ *Report) []Problem {
	if s := o.Instance.State; s != nil && s.Running() && s.ConfigError != "" {
		return []Problem{{"an earlier configuration is in use, because the changed one does not start: " + firstLine(s.ConfigError), "correct the configuration, and restart skiff"}}
	}
	if o.Misconfigured == nil {
		return nil
	}
	return []Problem{{"the next start will fail: " + firstLine(o.Misconfigured.Error()), "correct the configuration"}}
}

// archives reports the files in the images directory that could not be imported.
func archives(_ context.Context, o *Options, _ *Report) (list []Problem) {
	for _, text := range images.NewDirImporter(o.Instance.DataDir, nil, nil).Failed() {
		list = append(list, Problem{"an image archive was not imported: " + firstLine(text), "copy it again, or remove it"})
	}
	return list
}

// changing are the checks whose result matters while a server or agent runs. Root is not needed for
// those with true.
var changing = map[string]bool{
	"cgroups": true, "clock": true, "data directory": false, "address": true, "other clusters": false, "server": true, "registries": false, "volume directories": false,
}

// box reports what `skiff check` finds. If the server or agent does not run, any check may say why.
func box(ctx context.Context, o *Options, r *Report) (list []Problem) {
	for _, c := range o.Checks {
		withoutRoot, changes := changing[c.Name]
		asked := c.Name == "server" && o.Client != nil // by cluster
		if os.Geteuid() != 0 && !withoutRoot || r.Running && (!changes || asked) {
			continue
		}
		result := c.Look(ctx)
		if result.Verdict == check.Fail || result.Verdict == check.Warn && changes {
			list = append(list, Problem{c.Name + ": " + result.Found, result.Do})
		}
	}
	return list
}
