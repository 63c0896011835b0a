package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// repository changes to a new repository with these suites, which can log their runs with `ran NAME`.
func repository(t *testing.T, suites ...string) {
	cleanup, err := filepath.Abs("cleanup")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", t.TempDir())
	t.Chdir(t.TempDir())
	for _, name := range []string{"GIT_AUTHOR_NAME", "GIT_AUTHOR_EMAIL", "GIT_COMMITTER_NAME", "GIT_COMMITTER_EMAIL"} {
		t.Setenv(name, "test")
	}
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	t.Setenv("PATH", "bin:"+os.Getenv("PATH"))
	sh(t, `git init -q && mkdir -p bin scripts/gate docs/internals docs/examples && echo /bin/ >.gitignore && touch main.go &&
		echo 'printf "%s " "$1" >>bin/runs' >bin/ran && chmod +x bin/ran && cp "$1" scripts/gate && echo "$2" >"$3" && printf %s "$4" >"$5"`,
		cleanup, strings.Join(suites, "\n"), suitesFile, "# Text\n\n"+header, pageFile)
	commit(t, ":")
}

func sh(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := exec.Command("sh", append([]string{"-c", script, "sh"}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func commit(t *testing.T, change string) {
	t.Helper()
	sh(t, change+" && git add -A && git commit -qm change")
}

func runGate(ctx context.Context, limit time.Duration, patterns ...string) error {
	g, err := open(io.Discard)
	if err != nil {
		return err
	}
	return g.run(ctx, patterns, limit)
}

func checkGate() error {
	g, err := open(io.Discard)
	if err != nil {
		return err
	}
	return g.check(g.suites)
}

// expect compares an error with a part of its text, "" for none, and the suites that have run since the last call.
func expect(t *testing.T, err error, text, runs string) {
	t.Helper()
	if (err == nil) != (text == "") || !strings.Contains(fmt.Sprint(err), text) {
		t.Errorf("got the error %v, want %q", err, text)
	}
	if got := sh(t, "touch bin/runs && cat bin/runs && rm bin/runs"); got != runs {
		t.Errorf("%q have run, want %q", got, runs)
	}
}

func TestResume(t *testing.T) {
	repository(t, "a 1 ran a; test -e bin/mended", "b-1 1 ran b-1", "b-2 1 ran b-2", "c 50 ran c; echo 'skipped x: needs | y'")
	expect(t, checkGate(), "0 of 4 suites", "")
	expect(t, runGate(t.Context(), 0, "b", "a"), `no suite matches "b"`, "")
	expect(t, runGate(t.Context(), 0, "*-1"), "", "b-1")
	expect(t, runGate(t.Context(), 30*time.Minute), "failed: a\nnot run: c", "a b-2")
	expect(t, checkGate(), "2 of 4 suites", "")
	sh(t, "touch bin/mended")
	expect(t, runGate(t.Context(), 0), "", "c a")
	expect(t, runGate(t.Context(), 0), "", "")

	s, err := currentSources()
	if page := sh(t, "cat "+pageFile); err != nil || !strings.HasPrefix(page, "# Text\n") ||
		!strings.HasSuffix(page, "| c | "+s.commit+" | "+s.hash+" | passed | 1 | x: needs &#124; y |") {
		t.Errorf("%v, the page is:\n%s", err, page)
	}
	commit(t, ":")
	clone := t.TempDir()
	sh(t, `git clone -q --depth 1 "file://$PWD" "$1"`, clone)
	t.Chdir(clone)
	if err := checkGate(); err != nil {
		t.Errorf("in a clone: %v", err)
	}
}

func TestSkippedSuite(t *testing.T) {
	repository(t, "a 1 ran a; echo skipped a: no database")
	expect(t, runGate(t.Context(), 0), "", "a")
	expect(t, runGate(t.Context(), 0), "", "a")
	sh(t, "grep -F '| skipped | 1 | a: no database |' "+pageFile)
}

func TestChanges(t *testing.T) {
	for change, valid := range map[string]bool{
		"echo x >README.md":          true,
		"echo x >scripts/DESIGN.md":  true,
		"sed -i 1d " + pageFile:      true,
		"echo x >main.go":            false,
		"touch new.go":               false,
		"rm main.go":                 false,
		"mv main.go other.go":        false,
		"chmod +x main.go":           false,
		"touch docs/examples/a.yaml": false,
		"echo b 1 : >>" + suitesFile: false,
	} {
		t.Run(change, func(t *testing.T) {
			repository(t, "a 1 ran a")
			expect(t, runGate(t.Context(), 0), "", "a")
			if sh(t, change); valid {
				expect(t, checkGate(), "", "")
				commit(t, ":")
				expect(t, runGate(t.Context(), 0), "", "")
				return
			}
			expect(t, checkGate(), "not committed", "")
			commit(t, ":")
			expect(t, checkGate(), "not run: a", "")
			expect(t, runGate(t.Context(), 0), "", "a")
		})
	}
}

func TestChangeDuringSuite(t *testing.T) {
	for command, want := range map[string]string{
		"echo x >main.go":                         "not run: a b",
		"echo x >main.go; git commit -qam change": "not run: a b",
		"echo x >main.go; false":                  "failed: a\nnot run: b",
	} {
		t.Run(command, func(t *testing.T) {
			repository(t, "a 1 ran a; "+command, "b 1 ran b")
			first := sh(t, "git rev-parse HEAD")
			expect(t, runGate(t.Context(), 0), "change", "a")
			sh(t, "git checkout -q "+first+" main.go && git commit -qam back --allow-empty")
			expect(t, checkGate(), want, "")
		})
	}
}

func TestEnvironment(t *testing.T) {
	repository(t, `a 1 ran "$FOCUS$MAKEFLAGS$SKIFF_BINARY$RERUN_FAILED$GOFLAGS$GOPROXY"`)
	for _, name := range []string{"FOCUS", "MAKEFLAGS", "SKIFF_BINARY", "RERUN_FAILED", "GOFLAGS", "GOPROXY"} {
		t.Setenv(name, name)
	}
	expect(t, runGate(t.Context(), 0), "", "GOPROXY")
}

func TestStop(t *testing.T) {
	// The suite leaves a file, a daemon and, as root, a mount, and succeeds when it is interrupted.
	repository(t, "a 1 ran a",
		`b 1 ran b; [ -e bin/again ] && exit; trap 'ran interrupted; exit 0' INT; mkdir "$TMPDIR/m n"; mount --bind bin "$TMPDIR/m n"; `+
			`setsid sleep 600 & echo $! >bin/started; wait`,
		"c 1 ran c")
	sh(t, "mkfifo bin/started")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	stopped := make(chan error, 1)
	go func() { stopped <- runGate(ctx, 0) }()
	daemon := sh(t, "cat bin/started")
	expect(t, runGate(ctx, 0), "another gate is running", "a b")
	stop()
	if err := <-stopped; !errors.Is(err, errStopped) {
		t.Errorf("got %v", err)
	}
	if command, _ := os.ReadFile("/proc/" + daemon + "/cmdline"); len(command) > 0 {
		t.Errorf("%q is still running", command)
	}
	if left := sh(t, `ls -A "$TMPDIR"`); left != "" {
		t.Errorf("left: %s", left)
	}
	expect(t, checkGate(), "not run: b c", "interrupted")
	sh(t, "touch bin/again")
	expect(t, runGate(t.Context(), 0), "", "b c")
}

func TestForeignDirectory(t *testing.T) {
	repository(t, "a 1 ran a")
	sh(t, `mkdir "$TMPDIR/gate" && touch "$TMPDIR/gate/mine"`)
	expect(t, runGate(t.Context(), 0), "which the gate has not created", "")
	sh(t, `test -e "$TMPDIR/gate/mine"`)
}

func TestSkips(t *testing.T) {
	const output = `=== RUN   TestA
=== PAUSE TestA
=== RUN   TestB
=== RUN   TestB/1
    b_test.go:1: needs [root] for /home/me/file
=== RUN   TestB/2
    b_test.go:1: needs [root] for /home/me/file
=== CONT  TestA
    a_test.go:1: some message
=== NAME  TestB
    b_test.go:2: not a reason
=== NAME  TestA
    a_test.go:2: needs swap
--- PASS: TestB (0.00s)
    --- SKIP: TestB/1 (0.00s)
    --- SKIP: TestB/2 (0.00s)
--- SKIP: TestA (0.00s)
=== RUN   TestA
--- SKIP: TestA (0.00s)
skipped the specs: not compiled

=== Skipped
=== SKIP: store FuzzE (0.00s)
=== RUN   FuzzE
    e_test.go:16: needs root

=== SKIP: test/e2e TestC (0.00s)
    c_test.go:83: run it with ` + "`make chaos`" + `

=== Failed
=== FAIL: test/e2e TestD (1.00s)
    d_test.go:32: exit code 1
`
	const want = "FuzzE: needs root<br>TestA: needs swap<br>TestA: no reason given<br>TestB/… (2): needs &#91;root] for …<br>TestC: run it with make chaos<br>the specs: not compiled"
	if got := describe(skips(output)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
