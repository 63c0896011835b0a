// Command gate runs all test suites that have not passed for the sources of the last commit, and
// records the results in a table, which is also its only state:
//
//	gate [-minutes N] [PATTERN...]   run the suites in suites.txt, or those that match: 'conformance-*'
//	gate -check                      fail unless all of them have passed
//
// `make gate` and `make release` run it in the repository's root; see docs/internals/gate.md.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	check := flag.Bool("check", false, "run nothing, and fail unless all suites have passed")
	minutes := flag.Int("minutes", 0, "only start suites that are expected to end within this time; 0 for no limit")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	g, err := open(os.Stdout)
	switch {
	case err != nil:
	case *check:
		err = g.check(g.suites)
	default:
		err = g.run(ctx, flag.Args(), time.Duration(*minutes)*time.Minute)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "gate:", err)
		os.Exit(1)
	}
}
