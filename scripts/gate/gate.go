package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Paths relative to the repository's root.
const (
	suitesFile    = "scripts/gate/suites.txt"
	cleanupScript = "scripts/gate/cleanup"
	pageFile      = "docs/internals/gate.md"
	logDir        = "bin/gate-logs"
)

// gate has the suites, and what is known about them.
type gate struct {
	suites  []suite
	table   table
	sources sources
	out     io.Writer
}

func open(out io.Writer) (g *gate, err error) {
	g = &gate{out: out}
	if g.suites, err = readSuites(suitesFile); err != nil {
		return nil, err
	}
	if g.table, err = readTable(pageFile); err != nil {
		return nil, err
	}
	g.sources, err = currentSources()
	return g, err
}

// having returns the suites that have a result for the current sources.
func (g *gate) having(result string, suites []suite) []suite {
	return slices.DeleteFunc(slices.Clone(suites), func(s suite) bool {
		if r := g.table.rows[s.name]; r.sources == g.sources.hash {
			return r.result != result
		}
		return result != notRun
	})
}

// check returns an error that names the suites that have failed or not run, and prints those that were skipped.
func (g *gate) check(suites []suite) error {
	for _, s := range g.having(skipped, suites) {
		fmt.Fprintf(g.out, "warning: the suite %s was skipped: %s\n", s.name, g.table.rows[s.name].skipped)
	}
	var problems []string
	for _, result := range []string{failed, notRun} {
		var names []string
		for _, s := range g.having(result, suites) {
			names = append(names, s.name)
		}
		if names != nil {
			problems = append(problems, result+": "+strings.Join(names, " "))
		}
	}
	if problems == nil {
		return nil
	}
	return fmt.Errorf("%d of %d suites have passed for these sources; make gate runs the others\n%s",
		len(g.having(passed, suites)), len(suites), strings.Join(problems, "\n"))
}

// run runs the suites that match the patterns and have not passed, and continues after a failure. With a limit, it leaves
// out those that would exceed it.
func (g *gate) run(ctx context.Context, patterns []string, limit time.Duration) error {
	selected, err := match(g.suites, patterns)
	if err != nil {
		return err
	}
	tmp, err := lockTempDir()
	if err != nil {
		return err
	}
	defer tmp.release()
	if err := tmp.clean(g.out); err != nil {
		return err
	}
	begin := time.Now()
	// Those that have failed come last, so that they do not use up the time of each run.
	for _, s := range slices.Concat(g.having(notRun, selected), g.having(skipped, selected), g.having(failed, selected)) {
		if limit > 0 && time.Since(begin)+time.Duration(s.minutes)*time.Minute > limit {
			continue
		}
		if err := errors.Join(g.runSuite(ctx, s, tmp), tmp.clean(g.out)); err != nil {
			return err
		}
	}
	if err := g.check(selected); err != nil {
		return err
	}
	fmt.Fprintf(g.out, "%d of %d suites have passed for these sources; commit %s\n", len(g.having(passed, g.suites)), len(g.suites), pageFile)
	return nil
}

// runSuite runs a suite, and records its result. An error means that the gate cannot continue.
func (g *gate) runSuite(ctx context.Context, s suite, tmp *tempDir) error {
	log := filepath.Join(logDir, s.name+".log")
	fmt.Fprintf(g.out, "%s: %s (about %d min, see %s)\n", s.name, s.command, s.minutes, log)
	begin := time.Now()
	result, err := execute(ctx, s.command, tmp.Name(), log)
	if err != nil {
		return fmt.Errorf("%s has no result: %w", s.name, err)
	}
	output, err := os.ReadFile(log)
	if err != nil {
		return err
	}
	r := row{commit: g.sources.commit, sources: g.sources.hash, result: result, skipped: describe(skips(string(output)))}
	r.minutes = strconv.Itoa(int(math.Ceil(time.Since(begin).Minutes())))
	now, changed := currentSources()
	if changed == nil && now.hash != g.sources.hash {
		changed = errors.New("the sources have changed")
	}
	switch lines := strings.Split(strings.TrimSpace(string(output)), "\n"); {
	case result == failed: // also with changed sources: a fuzz test that fails writes its input to testdata
		fmt.Fprintln(g.out, strings.Join(lines[max(0, len(lines)-30):], "\n"))
	case changed != nil:
		return fmt.Errorf("%s has no result: %w", s.name, changed)
	case slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, "skipped "+s.name+": ") }):
		r.result = skipped
	}
	fmt.Fprintf(g.out, "%s: %s after %s min\n", s.name, r.result, r.minutes)
	// The page's text may have been edited meanwhile.
	if g.table, err = readTable(pageFile); err != nil {
		return err
	}
	g.table.rows[s.name] = r
	return errors.Join(g.table.write(pageFile, g.suites), changed)
}
