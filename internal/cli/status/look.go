package status

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"k8s.io/client-go/kubernetes"

	"skiff/internal/cli/check"
	"skiff/internal/files/datadir"
	"skiff/internal/host/mounts"
	"skiff/internal/host/runstate"
	"skiff/internal/protocol/health"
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
	Now           time.Time
	// Public leaves out the details, which may quote a secret.
	Public bool
}

const (
	// patience is how long a start may take. After askAfter, the cluster is asked what it is waiting for.
	patience, askAfter = 2 * time.Minute, 10 * time.Second
)

// Look reports the state of the server or agent on this box, as far as it can find out until ctx ends. What is wrong with
// a cluster is decided by its problem engine. This only adds why that cannot be asked, or does not know yet.
func Look(ctx context.Context, o Options) *Report {
	r := reportOf(&o)
	switch err := membership.Superseded(o.Instance.DataDir); {
	case err != nil:
		// The start of such a server never finishes, and what its state says is no longer true.
		r.superseded, r.Problems = true, down("ServerSuperseded", "this server refuses writes: "+err.Cause(), err.Advice())
	case o.Client != nil && r.Role == "":
		r.remote, r.Problems = true, cluster(ctx, &o, r)
	case o.Client != nil && r.Running && (r.Phase == runstate.Ready || r.Phase == "" || r.Phase == runstate.Starting && o.Now.Sub(r.Since) > askAfter):
		r.Problems = cluster(ctx, &o, r)
	}
	if !r.remote && (r.Cluster == nil || len(r.Problems) == 0) {
		r.Problems = append(process(&o, r), r.Problems...)
	}
	if !slices.ContainsFunc(r.Problems, func(p health.Problem) bool { return p.Name == "ConfigInvalid" }) {
		r.Problems = append(r.Problems, configuration(&o)...) // it may just have been edited
	}
	if r.Cluster == nil {
		r.Unknown, r.Problems = true, append(r.Problems, box(ctx, &o, r)...)
	}
	r.Problems = append([]health.Problem{}, r.Problems...) // in JSON, a list
	for i := 0; o.Public && i < len(r.Problems); i++ {
		r.Problems[i], r.All = r.Problems[i].Public(), true
	}
	return r
}

func down(name, cause, advice string) []health.Problem {
	return []health.Problem{health.Critical.Problem(name, cause, advice)}
}

// reportOf returns the report with what the process has published.
func reportOf(o *Options) *Report {
	i := &o.Instance
	r := &Report{Role: i.Role(), Running: i.Running, DataDir: i.DataDir, hidden: i.Hidden && i.Role() == ""}
	if i.Hidden && o.Client == nil {
		r.unchecked = "run this with sudo"
	}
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
func process(o *Options, r *Report) []health.Problem {
	i := &o.Instance
	if err := datadir.CheckDisks(i.DataDir); errors.As(err, new(*mounts.MissingError)) {
		what, do, _ := strings.Cut(err.Error(), ": ")
		return down("DataDirUnusable", what, do)
	}
	switch {
	case r.hidden:
		return down("CheckFailed", "only root may see what is running on this box", "run this with sudo")
	case i.Role() == "" && i.hasK3s:
		return down("NotRunning", "this box has k3s", "to move to Skiff, or see what that would do: skiff migrate k3s --dry-run")
	case i.Role() == "":
		return down("NotRunning", "nothing is running", "to start a cluster: skiff install; to join one: skiff install --server URL --token TOKEN")
	case !i.Running:
		return down("NotRunning", i.ended(o.Now), "start it: "+i.Start+i.seeLog())
	case i.State != nil && i.State.Phase == runstate.Starting && i.State.Before != nil:
		return down("StartFailing", "the last start failed: "+firstLine(i.State.Before.Error), "correct this, if the start fails again"+i.seeLog())
	case r.Phase == runstate.Starting && !r.Since.IsZero() && o.Now.Sub(r.Since) > patience && !r.superseded:
		return down("StartFailing", "the start has not finished", "find out what it is waiting for"+i.seeLog())
	case i.State != nil && i.State.ServerDown && o.Client == nil:
		return down("ServerUnreachable", "no server answered when the agent started", "check the servers, and the network")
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
func configuration(o *Options) []health.Problem {
	if s := o.Instance.State; s != nil && s.Running() {
		return ConfigProblems(s.ConfigError, o.Misconfigured)
	}
	return ConfigProblems("", o.Misconfigured)
}
