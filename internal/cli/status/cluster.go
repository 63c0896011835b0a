package status

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/files/datadir"
	"skiff/internal/kube/nodeutil"
	"skiff/server/cluster/carotation"
	"skiff/server/cluster/membership"
)

// cluster asks the API server. If it does not answer, that is the only problem.
func cluster(ctx context.Context, o *Options, r *Report) []Problem {
	if err := get(ctx, o.Client, "/readyz", nil); err != nil {
		if failed, ok := errors.AsType[*url.Error](err); ok {
			err = failed.Err // without the request, whose URL says nothing to users
		}
		if r.Role == datadir.Agent {
			return []Problem{{"no server is responding: " + firstLine(err.Error()), "check the servers, and the network; the pods on this box keep running"}}
		}
		what := "the API is not responding: " + firstLine(err.Error())
		if failed := failedChecks(err); failed != "" {
			what = "the API is not ready: " + shorten(failed)
		}
		return []Problem{{what, "wait a moment, then see the server's log" + o.Instance.seeLog()}}
	}
	r.Cluster = &Cluster{}
	sources := []source{node, pods}
	if r.Role != datadir.Agent {
		sources = []source{servers, nodes, claims, localVolumes, pods, certificates, backups, manifestFiles, charts, upgrades}
	}
	list := join(ctx, o, r, sources)
	if r.Cluster.Servers > 0 && r.Cluster.Leader == "" {
		// Servers refuse some reads then. That is not a problem of its own.
		list = slices.DeleteFunc(list, func(p Problem) bool { return p.Do == tryAgain })
	}
	return list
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

// get reads a path of the API into an object, if that is not nil.
func get(ctx context.Context, client kubernetes.Interface, path string, into any) error {
	answer, err := client.Discovery().RESTClient().Get().AbsPath(path).DoRaw(ctx)
	if err != nil || into == nil {
		return err
	}
	return json.Unmarshal(answer, into)
}

// tryAgain is what to do if a source did not answer.
const tryAgain = "try again"

// unknown reports that a source did not answer.
func unknown(what string, err error) []Problem {
	return []Problem{{fmt.Sprintf("cannot read the %s: %s", what, firstLine(err.Error())), tryAgain}}
}

func servers(ctx context.Context, o *Options, r *Report) (list []Problem) {
	var members []membership.Member
	if err := get(ctx, o.Client, membership.Path, &members); err != nil {
		return unknown("list of servers", err)
	}
	r.Cluster.Servers = len(members)
	if i := slices.IndexFunc(members, func(m membership.Member) bool { return m.Leader }); i >= 0 {
		r.Cluster.Leader = members[i].ID
	}
	r.Cluster.Etcd = slices.ContainsFunc(members, func(m membership.Member) bool { return m.External })
	if r.Cluster.Leader == "" && r.Cluster.Etcd {
		return []Problem{{"this server cannot use etcd, or a leader is being elected", "check etcd, and see this server's log"}}
	}
	foreign := ""
	for _, m := range members {
		if m.Reachable {
			r.Cluster.ReachableServers++
			continue
		}
		if m.Foreign {
			foreign = m.Address
			list = append(list, Problem{fmt.Sprintf("server %s was recovered or restored, and belongs to another half of the cluster", m.ID), "run `skiff status` there"})
			continue
		}
		do := "check that it is running"
		if r.Cluster.Leader != "" { // otherwise it cannot be removed
			do += "; if it is gone for good: skiff node remove " + m.ID
		}
		list = append(list, Problem{fmt.Sprintf("server %s has been unreachable%s", m.ID, since(m.LastSeen, o.Now)), do})
	}
	if r.Cluster.Leader == "" {
		do := "start the other servers; if they are gone for good, stop this one and run: skiff server --recover"
		if foreign != "" {
			do = membership.RejoinAdvice(foreign)
		}
		list = append(list, Problem{"there is no leader: the cluster cannot be changed without quorum", do})
	}
	return list
}

// since formats for how long something is the case, with a leading space, "" if that is unknown.
func since(then, now time.Time) string {
	if then.IsZero() || then.After(now) {
		return ""
	}
	return " for " + duration.HumanDuration(now.Sub(then))
}

func nodes(ctx context.Context, o *Options, r *Report) (list []Problem) {
	all, err := o.Client.CoreV1().Nodes().List(ctx, metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return unknown("nodes", err)
	}
	r.Cluster.Nodes = len(all.Items)
	for i := range all.Items {
		n := &all.Items[i]
		if p, ok := notReady(n, o.Now); ok {
			list = append(list, p)
			continue
		}
		r.Cluster.ReadyNodes++
		list = append(list, shortages(n, o.Now)...)
	}
	return list
}

// node reports only this box's node, which is all that an agent may see.
func node(ctx context.Context, o *Options, r *Report) []Problem {
	n, err := o.Client.CoreV1().Nodes().Get(ctx, r.Node, metav1.GetOptions{})
	if err != nil {
		return unknown("node", err)
	}
	r.Cluster.Nodes = 1
	if p, ok := notReady(n, o.Now); ok {
		return []Problem{p}
	}
	r.Cluster.ReadyNodes = 1
	return append(shortages(n, o.Now), ownTrash(n, o.Instance.DataDir)...)
}

// scarce maps conditions of nodes to what is running out. A node with such a condition is ready, but evicts pods and
// does not accept all new ones.
var scarce = map[corev1.NodeConditionType]string{
	corev1.NodeDiskPressure: "disk space", corev1.NodeMemoryPressure: "memory", corev1.NodePIDPressure: "process IDs",
}

func shortages(n *corev1.Node, now time.Time) (list []Problem) {
	for _, c := range n.Status.Conditions {
		if what, ok := scarce[c.Type]; ok && c.Status == corev1.ConditionTrue {
			list = append(list, Problem{fmt.Sprintf("node %s has been low on %s%s", n.Name, what, since(c.LastTransitionTime.Time, now)), "free some on that node; until a few minutes later, it may evict pods, and new ones may stay Pending"})
		}
	}
	return list
}

// notReady returns why pods cannot run on a node, and false if they can.
func notReady(n *corev1.Node, now time.Time) (Problem, bool) {
	c := nodeutil.ReadyCondition(n)
	switch {
	case c == nil:
		return Problem{fmt.Sprintf("node %s has never reported", n.Name), "see the log of its agent"}, true
	case c.Status == corev1.ConditionUnknown:
		return Problem{fmt.Sprintf("node %s has not reported%s", n.Name, since(c.LastTransitionTime.Time, now)), "check that it is running and can reach a server: run `skiff status` there"}, true
	case c.Status != corev1.ConditionTrue:
		return Problem{fmt.Sprintf("node %s has been NotReady%s: %s", n.Name, since(c.LastTransitionTime.Time, now), firstLine(c.Message)), "run `skiff status` there"}, true
	}
	return Problem{}, false
}

// soon is when the end of a certificate is a problem. Certificates are renewed much earlier.
const soon = 14 * 24 * time.Hour

func certificates(ctx context.Context, o *Options, _ *Report) (list []Problem) {
	var s carotation.StatusResponse
	if err := get(ctx, o.Client, carotation.Path, &s); err != nil {
		return unknown("certificates", err)
	}
	if s.Phase.IsReplacing() {
		list = append(list, Problem{"the replacement of all keys is not finished", "skiff certificate replace-all"})
	}
	for _, key := range slices.Sorted(maps.Keys(s.Differences)) {
		var groups []string
		for _, servers := range s.Differences[key] {
			groups = append(groups, strings.Join(servers, " and "))
		}
		list = append(list, Problem{
			fmt.Sprintf("the setting %s is not the same on %s", key, strings.Join(groups, " as on ")),
			"set it on every server, and restart them; until then, its effect depends on which server handles the request or is the leader",
		})
	}
	for _, c := range s.Certificates {
		if left := c.Until.Sub(o.Now); left < soon {
			list = append(list, Problem{fmt.Sprintf("the certificate %s expires in %s", c.Name, duration.HumanDuration(max(left, 0))), "check the clock, and restart the server to renew it"})
		}
	}
	return list
}

// backupDelay is how much later than planned a backup may be.
const backupDelay = time.Hour

// backups reports that the regular backups of this server fail.
func backups(ctx context.Context, o *Options, _ *Report) []Problem {
	if o.BackupInterval == 0 {
		return nil
	}
	text, err := o.Client.Discovery().RESTClient().Get().AbsPath("/metrics").DoRaw(ctx)
	if err != nil {
		return unknown("metrics", err)
	}
	last := time.Unix(int64(metric(text, "skiff_backup_last_success_timestamp_seconds")), 0)
	if metric(text, "skiff_backup_failures_total") == 0 || o.Now.Sub(last) < 2*o.BackupInterval+backupDelay {
		return nil
	}
	return []Problem{{"this server's backups are failing", "try `skiff backup save FILE`, and see `skiff backup list`" + o.Instance.seeLog()}}
}

// metric returns the value of a metric without labels, 0 if there is none.
func metric(text []byte, name string) float64 {
	for line := range bytes.Lines(text) {
		if value, ok := strings.CutPrefix(string(line), name+" "); ok {
			v, _ := strconv.ParseFloat(strings.TrimSpace(value), 64) // 0 if damaged
			return v
		}
	}
	return 0
}
