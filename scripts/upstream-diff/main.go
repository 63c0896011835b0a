// Upstream-diff prints what changed between two versions of Kubernetes, and which of it Skiff has not decided on: feature
// gates, resources, fields and their values, and the default roles and bindings. In the root of the project, run
//
//	go run ./scripts/upstream-diff v1.37.2 v1.38.0
//
// It downloads the modules and parses their files, so it also works for versions that need a newer Go.
// The exit code is 1 while something is undecided. See docs/internals/next-kubernetes.md.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"strings"
)

func main() {
	oracle := flag.String("oracle", "", "the `version` of k8s.io/kubernetes to use with the libraries of TO, if it is not TO itself")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: upstream-diff [-oracle VERSION] FROM TO, with versions such as v1.37.2")
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() != 2 || !strings.HasPrefix(flag.Arg(0), "v1.") || !strings.HasPrefix(flag.Arg(1), "v1.") {
		flag.Usage()
		os.Exit(2)
	}
	undecided, err := run(flag.Arg(0), flag.Arg(1), *oracle)
	if err != nil {
		fmt.Fprintln(os.Stderr, "upstream-diff:", err)
		os.Exit(2)
	}
	if undecided > 0 {
		os.Exit(1)
	}
}

func run(from, to, oracle string) (undecided int, err error) {
	own, err := readSkiff(os.DirFS("."))
	if err != nil {
		return 0, fmt.Errorf("read Skiff's decisions, relative to the root of the project: %w", err)
	}
	before, err := readRelease(published(from, from))
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", from, err)
	}
	after, err := readRelease(published(to, cmp.Or(oracle, to)))
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", to, err)
	}
	return report(os.Stdout, before, after, own), nil
}
