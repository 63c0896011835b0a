package main

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// suite is a line of suites.txt.
type suite struct {
	name string
	// minutes is an estimate.
	minutes int
	// command is for the shell.
	command string
}

func (s suite) matches(pattern string) bool {
	ok, _ := path.Match(pattern, s.name) // a malformed pattern matches nothing
	return ok
}

var suiteLine = regexp.MustCompile(`^([a-z0-9-]+) +(\d{1,3}) +(.+)$`)

func readSuites(file string) (suites []suite, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	for i, line := range strings.Split(string(text), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		m := suiteLine.FindStringSubmatch(line)
		if m == nil || slices.ContainsFunc(suites, func(s suite) bool { return s.name == m[1] }) {
			return nil, fmt.Errorf("%s:%d: expected a unique name, minutes and a command", file, i+1)
		}
		minutes, _ := strconv.Atoi(m[2]) // three digits
		suites = append(suites, suite{m[1], minutes, m[3]})
	}
	return suites, nil
}

// match returns the suites that match any of the shell patterns, all if there is none.
func match(suites []suite, patterns []string) ([]suite, error) {
	for _, p := range patterns {
		if !slices.ContainsFunc(suites, func(s suite) bool { return s.matches(p) }) {
			return nil, fmt.Errorf("no suite matches %q; %s lists them", p, suitesFile)
		}
	}
	return slices.DeleteFunc(slices.Clone(suites), func(s suite) bool {
		return len(patterns) > 0 && !slices.ContainsFunc(patterns, s.matches)
	}), nil
}
