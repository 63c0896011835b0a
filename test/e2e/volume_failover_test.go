package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/protocol/volumedata"
	"skiff/server/volumeadmin"
	"skiff/test/e2e/host"
)

// ledger is an application that appends to two files in its volume in turn. It also notes each step in a journal
// that all hosts share, which shows who has run when.
type ledger struct {
	keeper
	journal string
}

func startLedger(k keeper, node string) ledger {
	l := ledger{k, filepath.Join(k.Dir, "journal")}
	write(k.t, l.journal, "")
	const script = `trap exit TERM; touch a z; gap=$(( $(wc -l <a) - $(wc -l <z) )); [ $gap != 1 ] || echo >>z; n=$(wc -l <a)
		while :; do echo >>a; echo >>z; n=$(( n + 1 )); read now rest </proc/uptime; echo $UID $NODE $gap $n $now >>/journal; sleep 0.02; done`
	k.applyOn(node, "wiki", strings.NewReplacer(
		`"trap exit TERM; sleep 10000 & wait"`, strconv.Quote(script),
		"volumes: [", "volumes: [{name: journal, hostPath: {path: "+l.journal+"}}, ", "volumeMounts: [", "volumeMounts: [{name: journal, mountPath: /journal}, ",
		"envFrom: [{secretRef: {name: wiki}}]", "env: [{name: UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}, {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]",
		"metadata: {name: wiki}}", "metadata: {name: wiki, labels: {pod-security.kubernetes.io/enforce: privileged}}}",
	).Replace(wikiApp("wiki")))
	l.awaitStep(func(s step) bool { return true })
	return l
}

// step is a line of the journal. gap is by how much the files differed when the pod started, and at is in seconds.
type step struct {
	pod, node  string
	gap, count int
	at         float64
}

// steps reads the journal, and checks that no pod has run after its successor, or has found a state that never existed.
func (l ledger) steps() (all []step) {
	l.t.Helper()
	replaced := map[string]bool{}
	for line := range strings.Lines(string(sure(os.ReadFile(l.journal)))) {
		var s step
		if _, err := fmt.Sscan(line, &s.pod, &s.node, &s.gap, &s.count, &s.at); err != nil {
			continue // it is being written
		}
		if replaced[s.pod] || s.gap != 0 && s.gap != 1 {
			l.t.Fatalf("after %+v came %+v", all[len(all)-1], s)
		}
		if len(all) > 0 && all[len(all)-1].pod != s.pod {
			replaced[all[len(all)-1].pod] = true
		}
		all = append(all, s)
	}
	return all
}

// awaitStep waits for a step that fits and is later than all so far. It returns the first that fits, and the one before.
func (l ledger) awaitStep(fits func(step) bool) (before, found step) {
	l.t.Helper()
	for known, began := len(l.steps()), time.Now(); ; time.Sleep(200 * time.Millisecond) {
		if all := l.steps(); len(all) > known && fits(all[len(all)-1]) {
			i := len(all) - 1
			for i > 0 && fits(all[i-1]) {
				i--
			}
			return all[max(i-1, 0)], all[i]
		}
		if time.Since(began) > 3*time.Minute {
			l.t.Fatalf("the ledger does not go on:\n%s", l.Run("skiff", "status").Stdout)
		}
	}
}

// awaitStandby waits until the standby has all that is written so far, and returns the volume.
func (l ledger) awaitStandby() (v volumeadmin.Volume) {
	l.t.Helper()
	since := time.Now()
	eventually(l.t, "a fresh standby", func() error {
		if v = l.awaitVolumes("Bound")[0]; !v.Data.Standby.Fenced || v.Data.Standby.Time.Before(since) || len(v.Data.Former) > 0 {
			return fmt.Errorf("%+v", v.Data)
		}
		return nil
	})
	return v
}

// TestVolumeFailover harms the node of a volume with automatic failover. `make test-volumes` tries all ways.
func TestVolumeFailover(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	for _, h := range c.servers {
		h.ImportBox()
	}
	l := startLedger(keeper{c.servers[2], t}, "one")
	l.Kubectl("-n", "wiki", "annotate", "pvc/data", "skiff/failover=automatic", "skiff/standby-interval=5s", "skiff/standby-node=two")
	harms := []struct {
		name     string
		do, undo func(*host.Host)
	}{
		{"partition", (*host.Host).Unplug, (*host.Host).Plug},
		{"hang", func(h *host.Host) { _ = syscall.Kill(h.PID(), syscall.SIGSTOP) }, func(h *host.Host) { _ = syscall.Kill(h.PID(), syscall.SIGCONT) }},
		{"power cut", (*host.Host).PowerCut, func(h *host.Host) { h.Start() }},
		{"kill", (*host.Host).Kill, func(h *host.Host) { h.Start() }},
		{"boot without a cable", func(h *host.Host) { h.PowerCut(); h.Lose(100); h.Launch() }, func(h *host.Host) { h.Lose(0) }},
	}
	all := os.Getenv("SKIFF_VOLUMES") != ""
	if !all {
		harms = harms[:1]
	}
	for i, harm := range harms {
		victim, heir, safe := c.servers[i%2], c.servers[1-i%2], len(l.steps())-1
		if v := l.awaitStandby(); v.Node != victim.NodeName || v.Data.Standby.Node != heir.NodeName {
			t.Fatalf("the volume is on %s, and its standby on %s", v.Node, v.Data.Standby.Node)
		}
		began := time.Now()
		harm.do(victim)
		last, first := l.awaitStep(func(s step) bool { return s.node == heir.NodeName })
		t.Logf("%s: the application runs again after %.1f s, %.1f s after its last step", harm.name, time.Since(began).Seconds(), first.at-last.at)
		if had := l.steps()[safe].count; first.count <= had {
			t.Errorf("%s: it goes on at %d, although the standby had %d", harm.name, first.count, had)
		}
		harm.undo(victim)
		trash := l.awaitVolumes(strings.TrimSpace(strings.Repeat("Deleted ", i+1)), "--deleted")
		if kept := len(sure(os.ReadFile(trash[i].Path + "/z"))); kept < last.count {
			t.Errorf("%s: the trash has %d of %d steps", harm.name, kept, last.count)
		}
	}
	if l.awaitStandby(); !all {
		l.steps()
		return
	}
	c.servers[0].Unplug()
	c.servers[2].Unplug()
	time.Sleep(volumedata.PermitTime + 5*time.Second)
	stopped := l.steps()
	c.servers[0].Plug()
	c.servers[2].Plug()
	if last, next := l.awaitStep(func(s step) bool { return s.at > stopped[len(stopped)-1].at }); next.at-last.at < 4 {
		t.Errorf("without a quorum, the application has run on: %+v, %+v", last, next)
	}
}

// TestVolumeMoveInterrupted cuts the power of either node during moves of 1 GB, which then go on or are repeated.
func TestVolumeMoveInterrupted(t *testing.T) {
	if os.Getenv("SKIFF_VOLUMES") == "" {
		t.Skip("make test-volumes runs this test")
	}
	c := newTrio(t)
	for _, h := range c.servers {
		h.ImportBox()
	}
	l := startLedger(keeper{c.servers[2], t}, "one")
	sum := strings.TrimSpace(l.Kubectl("-n", "wiki", "exec", "wiki-0", "--", "sh", "-c", "head -c 1000000000 /dev/urandom >large; md5sum large"))
	// The first server is the source and the destination in turn.
	for i, when := range []string{"", "progress", "progress", "Stopping", "Stopping"} {
		to := c.servers[1-i%2].NodeName
		move := []string{"volume", "move", "wiki/data", "--to", to}
		command := l.Command(t.Context(), "skiff", move...)
		watch := sure(kubernetes.NewForConfigOrDie(l.RESTConfig()).CoreV1().PersistentVolumes().Watch(t.Context(), metav1.ListOptions{TimeoutSeconds: new(int64(180))}))
		if err := command.Start(); err != nil {
			t.Fatal(err)
		}
		for event := range watch.ResultChan() {
			if transfer := sure(json.Marshal(volumedata.StatusOf(event.Object.(*corev1.PersistentVolume)).Transfer)); strings.Contains(string(transfer), when) {
				break
			}
		}
		if watch.Stop(); when != "" {
			c.servers[0].PowerCut()
			c.servers[0].Start()
		}
		if command.Wait() != nil {
			l.says("on node "+to, move...)
		}
		last, first := l.awaitStep(func(s step) bool { return s.node == to })
		if t.Logf("move %d: the application has stopped for %.1f s", i, first.at-last.at); first.count <= last.count {
			t.Errorf("after %+v came %+v", last, first)
		}
		l.inWiki("wiki", "md5sum large", sum)
		l.awaitVolumes("Deleted", "--deleted")
		l.Skiff("volume", "purge", "--all", "--yes")
	}
}
