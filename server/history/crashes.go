package history

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/kube/workload"
	"skiff/internal/printable"
	"skiff/internal/protocol/health"
)

// recordCrashes records the containers that have ended badly between two versions of a pod, and an eviction. For a workload
// that keeps crashing, that is once an hour.
func (j *Journal) recordCrashes(ctx context.Context, old, now *corev1.Pod) {
	add := func(e Entry, detail string) {
		ref := health.Core("Pod", now.Namespace, now.Name)
		if e.Object, e.Application = j.Lookup(ctx).Top(ref, now); !j.isRepeated(e.Object.String() + e.Type) {
			e.Pod, e.Text, e.Severity, e.payer = now.Name, ref.String()+e.Text+detail, health.Warning, payerOf(now)
			j.Record(e)
		}
	}
	if now.Status.Reason == "Evicted" && old.Status.Reason != "Evicted" {
		add(Entry{Type: "Evicted", Text: " was evicted from node " + now.Spec.NodeName}, ": "+now.Status.Message)
	}
	if now.DeletionTimestamp != nil || now.Status.Reason != "" || slices.ContainsFunc(now.Status.Conditions, isDisruption) { // it was told to end
		return
	}
	known := slices.Concat(old.Status.InitContainerStatuses, old.Status.ContainerStatuses)
	for i, s := range slices.Concat(now.Status.InitContainerStatuses, now.Status.ContainerStatuses) {
		end := lastEnd(&s)
		if !workload.Crashed(end) || len(validation.IsDNS1123Label(s.Name)) > 0 || i < len(known) && ptr.Deref(lastEnd(&known[i]), corev1.ContainerStateTerminated{}).ContainerID == end.ContainerID {
			continue
		}
		e := Entry{Type: "Crash", Text: fmt.Sprintf(": container %s exited with code %d", s.Name, end.ExitCode)}
		if end.Reason == "OOMKilled" {
			e = Entry{Type: "OOMKill", Text: ": container " + s.Name + " was killed for lack of memory"}
		}
		e.logs.node, e.logs.path = now.Spec.NodeName, fmt.Sprintf("/containerLogs/%s/%s/%s?tailLines=10", now.Namespace, now.Name, s.Name)
		add(e, "")
	}
}

// payerOf returns the node's account for a mirror pod, which it can create in any namespace.
func payerOf(p *corev1.Pod) string {
	if nodeutil.IsMirrorPod(p) {
		return nodeAccount(p.Spec.NodeName)
	}
	return p.Namespace
}

func isDisruption(c corev1.PodCondition) bool {
	return c.Type == corev1.DisruptionTarget && c.Status == corev1.ConditionTrue
}

func lastEnd(s *corev1.ContainerStatus) *corev1.ContainerStateTerminated {
	return cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated)
}

// readLogs adds the logs to the pending entries, as far as the nodes answer in time.
func (j *Journal) readLogs(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for i, e := range j.unwritten() {
		if e.logs.node == "" {
			continue
		}
		// In this order, a restart between the two requests does no harm.
		text, _ := j.ask(ctx, e.logs.node, e.logs.path, 64<<10)
		if previous, err := j.ask(ctx, e.logs.node, e.logs.path+"&previous=true", 64<<10); err == nil {
			text = previous
		}
		e.Log, e.logs.node = printable.Text(strings.ToValidUTF8(string(bytes.TrimRight(text[max(0, len(text)-maxLog):], "\n")), "")), ""
		j.mu.Lock()
		j.pending[i] = e
		j.mu.Unlock()
	}
}

// ask returns up to limit bytes of a path in a node's API.
func (c *Config) ask(ctx context.Context, node, path string, limit int64) ([]byte, error) {
	resp, err := c.Request(ctx, node, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, errors.New(resp.Status)
	}
	return io.ReadAll(io.LimitReader(resp.Body, limit))
}
