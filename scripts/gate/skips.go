package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// skip is a test that was skipped, or some of whose subtests were.
type skip struct{ test, reason string }

var (
	// go test -v names a test before its messages, and gotestsum's summary does so with SKIP.
	announced    = regexp.MustCompile(`^=== (RUN|CONT|NAME|SKIP: \S+) +(\S+)`)
	message      = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)
	endedSkipped = regexp.MustCompile(`^\s*--- SKIP: (\S+)`)
	// leftOut is how scripts report what they cannot run.
	leftOut = regexp.MustCompile(`^skipped (.+?): (.+)`)
	// localPath differs between machines and runs, and does not belong in the docs.
	localPath = regexp.MustCompile(` (/[^/ :]+){3,}`)
)

// skips counts the skipped tests in a suite's output. The reason is a test's last message.
func skips(output string) map[skip]int {
	var found []*skip
	tests, current := map[string]*skip{}, &skip{}
	for line := range strings.Lines(output) {
		line = strings.TrimRight(line, "\r\n")
		if m := announced.FindStringSubmatch(line); m != nil {
			verb, name := m[1], m[2]
			if verb == "RUN" && name == current.test && slices.Contains(found, current) && current.reason == "" {
				continue // the summary repeats this line for fuzz tests
			}
			if tests[name] == nil || verb != "CONT" && verb != "NAME" { // several packages may have the name
				tests[name] = &skip{test: name}
			}
			if current = tests[name]; strings.HasPrefix(verb, "SKIP") {
				found = append(found, current)
			}
		} else if m := message.FindStringSubmatch(line); m != nil {
			current.reason = localPath.ReplaceAllString(m[1], " …")
		} else if m := endedSkipped.FindStringSubmatch(line); m != nil {
			found = append(found, cmp.Or(tests[m[1]], &skip{test: m[1]}))
		} else if m := leftOut.FindStringSubmatch(line); m != nil {
			found = append(found, &skip{m[1], m[2]})
		} else if line == "" {
			current = &skip{}
		}
	}
	counts := map[skip]int{}
	for _, s := range found {
		name, _, sub := strings.Cut(s.test, "/")
		if sub {
			name += "/…"
		}
		counts[skip{name, cmp.Or(s.reason, "no reason given")}]++
	}
	return counts
}

// plain keeps a text from being taken for Markdown.
var plain = strings.NewReplacer("|", "&#124;", "`", "", "<", "&lt;", "[", "&#91;", "*", "&#42;")

// describe returns the content of a cell of the table.
func describe(counts map[skip]int) string {
	var lines []string
	for s, n := range counts {
		if n > 1 {
			s.test += fmt.Sprintf(" (%d)", n)
		}
		lines = append(lines, plain.Replace(fmt.Sprintf("%s: %.200s", s.test, strings.TrimSpace(s.reason))))
	}
	slices.Sort(lines)
	return strings.Join(lines, "<br>")
}
