package e2e

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"skiff/test/bench/chart"
)

// failoversChart is the path of the chart that TestFailovers draws.
const failoversChart = "../../docs/pictures/failover.svg"

// checkedAfter is the number of failovers after which the history is checked and a new one begins.
const checkedAfter = 20

// TestFailovers repeatedly kills or stops the leader while clients write through all three servers,
// and draws a chart of the time without acknowledged writes. No acknowledged write may be lost.
// `make failovers` runs it.
func TestFailovers(t *testing.T) {
	count, err := strconv.Atoi(os.Getenv("SKIFF_FAILOVERS"))
	if err != nil {
		t.Skip("run it with make failovers")
	}
	c := newTrio(t, "--disable-agent")
	gaps := map[string][]time.Duration{}
	for done := 0; done < count && !t.Failed(); {
		all := record(t, c.servers...)
		for range min(checkedAfter, count-done) {
			leader, others := c.leader(t, c.servers[done%3])
			how, end := "killed", leader.Kill
			if done%2 == 1 {
				how, end = "stopped", leader.Stop
			}
			gaps[how] = append(gaps[how], all.longestGap(t, end))
			leader.Start("--disable-agent")
			c.awaitServers(t, others[0], allVote)
			done++
		}
		all.check(t)
		t.Logf("%d failovers are done", done)
	}
	lines := []chart.Line{{Name: "killed"}, {Name: "stopped"}}
	for i := range lines {
		all := gaps[lines[i].Name]
		slices.Sort(all)
		for n, gap := range all {
			lines[i].Points = append(lines[i].Points, chart.Point{X: gap.Seconds() * 1000, Y: 100 * float64(n+1) / float64(len(all))})
		}
		t.Logf("%s: without a write for %s (median), %s (99 %%), %s (longest) of %d", lines[i].Name,
			all[len(all)/2], all[(len(all)-1)*99/100], all[len(all)-1], len(all))
	}
	drawn := chart.Chart{Title: fmt.Sprintf("%% of %d failovers after which writes continued within", count), X: "ms", Lines: lines}
	if err := os.WriteFile(failoversChart, drawn.SVG(), 0o644); err != nil {
		t.Error(err)
	}
}

// longestGap returns the longest time without an acknowledged write around an event.
func (h *history) longestGap(t *testing.T, event func()) time.Duration {
	t.Helper()
	h.mu.Lock()
	h.gap, h.last = 0, time.Now()
	h.mu.Unlock()
	event()
	before := h.acknowledged()
	eventually(t, "writes continue", func() error {
		if h.acknowledged() < before+recordingClients {
			return fmt.Errorf("no write was acknowledged")
		}
		return nil
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.gap
}
