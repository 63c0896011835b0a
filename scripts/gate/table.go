package main

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"skiff/internal/files/atomicfile"
)

// Results of a suite.
const (
	passed = "passed"
	failed = "failed"
	// skipped means that the suite cannot run on the machine. This does not prevent a release, but it is tried again.
	skipped = "skipped"
	notRun  = "not run"
)

const header = "| suite | commit | sources | result | minutes | skipped tests, and why |\n|---|---|---|---|---:|---|\n"

// table is a page that ends with the results of the suites.
type table struct {
	// text is everything before the header.
	text string
	rows map[string]row
}

// row is the last result of a suite.
type row struct{ commit, sources, result, minutes, skipped string }

func readTable(file string) (table, error) {
	page, err := os.ReadFile(file)
	if err != nil {
		return table{}, err
	}
	text, lines, ok := strings.Cut(string(page), header)
	if !ok {
		return table{}, fmt.Errorf("%s has no table with the header\n%s", file, header)
	}
	t := table{text, map[string]row{}}
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		cells := strings.Split(line, "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		if len(cells) != 8 || !slices.Contains([]string{passed, failed, skipped, notRun}, cells[4]) {
			return table{}, fmt.Errorf("%s: %q is not the result of a suite; delete this line", file, strings.TrimSpace(line))
		}
		t.rows[cells[1]] = row{cells[2], cells[3], cells[4], cells[5], cells[6]}
	}
	return t, nil
}

// write replaces the page atomically, with one row for each suite.
func (t table) write(file string, suites []suite) error {
	page := []byte(t.text + header)
	for _, s := range suites {
		r, ok := t.rows[s.name]
		if !ok {
			r.result = notRun
		}
		page = fmt.Appendf(page, "| %s | %s | %s | %s | %s | %s |\n", s.name, r.commit, r.sources, r.result, r.minutes, r.skipped)
	}
	return atomicfile.WriteSync(file, page, 0o644)
}
