package mistakes

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	model "skiff/test/mistakes"
)

const (
	// length is the number of steps in a sequence, without the repairs at its end.
	length = 12
	// reserve is the time that shrinking leaves for the test to end in.
	reserve = 5 * time.Minute
)

// usual are the sequences for each change. They are fixed, so that a failure is the fault of that change.
var usual = []string{
	"append leader apps/shop.yaml home/c1 a; elect; promote a; delete-claim home/c1; demote a; edit leader shop.yaml; undelete home/c1; recover-both q p; edit leader shop.yaml; move q shop.yaml; delete-claim home/c1; apply home/c2 a",
	"split q work/c1 r; move q shop.yaml; restart leader; backup q monday; rejoin r; remove q apps/shop.yaml; cut-power leader; start p; rejoin p; undelete work/c1; withdraw apps/shop.yaml; append leader apps/shop.yaml work/c2 p",
	"append p blog.yaml work/c1 r; cut leader blog.yaml work/c1; backup r friday; recover q; delete-namespace work; recover-late p; kill a; uninstall a; restore q friday; kill q; link leader shop.yaml; install a",
	"apply home/c1 a; backup p monday; move-volume home/c1 q; elect; restore-volume home/c1 r; fail-over home/c1 p; delete-claim home/c1; restore p monday",
}

func TestSequences(t *testing.T) {
	if text := os.Getenv("SKIFF_MISTAKES_REPLAY"); text != "" {
		check(t, parse(t, text), new(atomic.Bool))
		return
	}
	only, err := regexp.Compile(os.Getenv("SKIFF_MISTAKES_ONLY"))
	if err != nil {
		t.Fatalf("SKIFF_MISTAKES_ONLY: %v", err)
	}
	var shrunk atomic.Bool
	start := func(name string, steps model.Sequence) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check(t, steps, &shrunk)
		})
	}
	drawn := seeds(t)
	for _, seed := range drawn {
		start(fmt.Sprint("seed-", seed), model.Draw(seed, length, only))
	}
	for i := 0; drawn == nil && i < len(usual); i++ {
		start(fmt.Sprint("usual-", i), parse(t, usual[i]))
	}
}

func parse(t *testing.T, text string) model.Sequence {
	steps, err := model.Parse(text)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return steps
}

// seeds returns SKIFF_MISTAKES seeds from SKIFF_MISTAKES_SEED, which is random by default, and none without both.
func seeds(t *testing.T) (all []uint64) {
	count, first := os.Getenv("SKIFF_MISTAKES"), os.Getenv("SKIFF_MISTAKES_SEED")
	if count == "" && first == "" {
		return nil
	}
	n, err := strconv.ParseUint(cmp.Or(count, "1"), 10, 16)
	if err != nil {
		t.Fatalf("SKIFF_MISTAKES: %v", err)
	}
	seed, err := strconv.ParseUint(cmp.Or(first, fmt.Sprint(rand.N(1_000_000))), 10, 64)
	if err != nil {
		t.Fatalf("SKIFF_MISTAKES_SEED: %v", err)
	}
	for i := range n {
		all = append(all, seed+i)
	}
	return all
}

// check runs a sequence. Only the first one that fails is shrunk, because that takes many runs, and
// one fault usually breaks many sequences.
func check(t *testing.T, steps model.Sequence, shrunk *atomic.Bool) {
	t.Logf("SKIFF_MISTAKES_REPLAY='%s'", steps)
	first := run(t, steps)
	if first.broken == "" {
		t.Log(first.times)
		return
	}
	t.Errorf("%s\n%s\n%s", first.failure, first.times, &first.log)
	until := time.Now().Add(shrinkTime(t))
	if !time.Now().Before(until) || shrunk.Swap(true) {
		return
	}
	last := first
	steps = model.Shrink(steps[:min(first.begun, len(steps))], func(less model.Sequence) bool {
		if time.Now().After(until) {
			return false
		}
		again := run(t, less)
		t.Logf("%s: %s", less, cmp.Or(again.broken, "passes"))
		if again.broken != first.broken {
			return false
		}
		last = again
		return true
	})
	t.Errorf("shrunk to SKIFF_MISTAKES_REPLAY='%s'\n%s", steps, last.failure)
}

func shrinkTime(t *testing.T) time.Duration {
	limit, err := time.ParseDuration(cmp.Or(os.Getenv("SKIFF_MISTAKES_SHRINK"), "5m"))
	if err != nil {
		t.Fatalf("SKIFF_MISTAKES_SHRINK: %v", err)
	}
	if deadline, ok := t.Deadline(); ok {
		return min(limit, time.Until(deadline)-reserve)
	}
	return limit
}

// TestUsual checks that each change is tested with the steps that matter most.
func TestUsual(t *testing.T) {
	var drawn []string
	for _, text := range usual {
		for _, s := range parse(t, text) {
			drawn = append(drawn, s.Verb)
		}
	}
	for _, verb := range []string{
		"append", "edit", "move", "remove", "delete-claim", "delete-namespace", "undelete", "restart", "kill", "elect",
		"backup", "restore", "recover", "split", "promote", "demote", "rejoin", "uninstall", "install", "move-volume", "restore-volume", "fail-over",
	} {
		if !slices.Contains(drawn, verb) {
			t.Errorf("no usual sequence has the step %s", verb)
		}
	}
}

func TestActions(t *testing.T) {
	for _, verb := range model.Verbs() {
		if actions[verb] == nil {
			t.Errorf("the step %s has no action", verb)
		}
	}
}
