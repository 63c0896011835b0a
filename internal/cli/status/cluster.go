package status

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/internal/cli/check"
	"skiff/internal/files/datadir"
	"skiff/internal/protocol/handover"
	"skiff/internal/protocol/health"
)

// cluster asks the problem engine. If the API server does not answer, that is the only problem.
func cluster(ctx context.Context, o *Options, r *Report) []health.Problem {
	var report health.Report
	api := o.Client.Discovery().RESTClient()
	answer, err := api.Get().AbsPath("/readyz").Timeout(5 * time.Second).DoRaw(ctx)
	if err == nil {
		answer, err = api.Get().AbsPath(health.Path).Param("fresh", "").DoRaw(ctx)
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
			r.unchecked = "its server runs an earlier version"
			return nil
		}
	}
	if err = cmp.Or(err, json.Unmarshal(answer, &report)); err != nil {
		return []health.Problem{unanswered(o, r, err)}
	}
	r.Cluster, r.Unknown = &report.Cluster, report.Unknown
	if r.Role == datadir.Server && !o.Public && slices.ContainsFunc(report.Problems, func(p health.Problem) bool { return p.Name == "NodeNotMoved" }) {
		answer, _ := handover.Ask(ctx, api, handover.Request{Action: handover.List}) // the problems name the boxes
		r.ToMove = answer.Lines
	}
	lost := slices.ContainsFunc(report.Problems, func(p health.Problem) bool { return p.Name == "NodeLost" })
	if r.Role == datadir.Agent && (r.Cluster.Nodes == 0 || lost) {
		if list := missingRuntime(o.Instance.Marker, r.Node); list != nil {
			return list
		}
	}
	if r.Role == datadir.Agent && r.Cluster.Nodes == 0 {
		return []health.Problem{health.Critical.Problem("NodeDeleted", "the cluster has no node "+r.Node, "see the agent's log"+o.Instance.seeLog())}
	}
	for i, p := range report.Problems {
		if r.Role == datadir.Agent && strings.Contains(p.Advice, "skiff kubectl") {
			report.Problems[i].Advice += " (on a server)"
		}
	}
	return report.Problems
}

// missingRuntime explains why a node has not registered, or does not report, if nothing listens at its runtime's socket.
func missingRuntime(m *datadir.Marker, node string) []health.Problem {
	if m == nil || m.RuntimeEndpoint == "" || check.DialRuntime(m.RuntimeEndpoint) == nil {
		return nil
	}
	return down("ContainerRuntimeMissing", "node "+node+" is waiting for its container runtime at "+m.RuntimeEndpoint, "start the runtime, or correct container-runtime-endpoint")
}

func unanswered(o *Options, r *Report, err error) health.Problem {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // without the request, whose URL says nothing to users
	}
	if r.Role == datadir.Agent {
		return health.Critical.Problem("ServerUnreachable", "no server is responding: "+firstLine(err.Error()), "check the servers, and the network; the pods on this box keep running")
	}
	what := "the API is not responding: " + firstLine(err.Error())
	if failed := failedChecks(err); failed != "" {
		what = "the API is not ready: " + health.Line(failed)
	}
	return health.Critical.Problem("ServerUnreachable", what, "wait a moment, then see the server's log"+o.Instance.seeLog())
}

// failedChecks returns the checks of /readyz that have failed, "" if the error is another one.
func failedChecks(err error) string {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok || status.ErrStatus.Details == nil {
		return ""
	}
	var failed []string
	for _, cause := range status.ErrStatus.Details.Causes {
		for line := range strings.Lines(cause.Message) {
			if check, ok := strings.CutPrefix(line, "[-]"); ok {
				failed = append(failed, strings.TrimSpace(check))
			}
		}
	}
	return strings.Join(failed, ", ")
}
