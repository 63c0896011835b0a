// Package script provides commands that several sets of testscript scripts share.
package script

import (
	"errors"
	"os/exec"
	"regexp"
	"strconv"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// Commands returns commands for scripts, in addition to testscript's own:
//
//	exits CODE COMMAND...    fails unless the command exits with that code, or with
//	                         any
//	until REGEXP COMMAND...  repeats a command until it succeeds and its output matches
//
// The output of their commands is available to stdout and stderr.
func Commands() map[string]func(ts *testscript.TestScript, neg bool, args []string) {
	return map[string]func(*testscript.TestScript, bool, []string){"exits": exits, "until": until}
}

func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE COMMAND...")
	}
	err := ts.Exec(args[1], args[2:]...)
	got := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	if args[0] != "any" && args[0] != strconv.Itoa(got) {
		ts.Fatalf("exit code %d, want %s\n%s", got, args[0], ts.ReadFile("stderr"))
	}
}

// untilTimeout has room for a loaded machine.
const untilTimeout = time.Minute

// Pause sleeps between two checks of something that has been awaited since begin. Most checks run kubectl, which
// costs 0.1 s of CPU time. So the pause grows, or tests that wait would take the CPUs from those that work.
func Pause(begin time.Time) {
	time.Sleep(min(200*time.Millisecond+time.Since(begin)/5, 1500*time.Millisecond))
}

func until(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: until REGEXP COMMAND...")
	}
	Until(ts, untilTimeout, args[0], args[1:]...)
}

// Until repeats a command until it succeeds and its output matches a regular expression. It fails
// the script after the timeout.
func Until(ts *testscript.TestScript, timeout time.Duration, expression string, command ...string) {
	wanted, err := regexp.Compile(`(?m)` + expression)
	ts.Check(err)
	for begin := time.Now(); ; Pause(begin) {
		err := ts.Exec(command[0], command[1:]...)
		if err == nil && wanted.MatchString(ts.ReadFile("stdout")) {
			return
		}
		if time.Since(begin) > timeout {
			ts.Fatalf("timeout after %s: %q did not print a match of %q; its last output:\n%s%s%v",
				timeout, command, expression, ts.ReadFile("stdout"), ts.ReadFile("stderr"), err)
		}
	}
}
