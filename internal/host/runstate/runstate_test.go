package runstate_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"skiff/internal/files/datadir"
	"skiff/internal/host/runstate"
	"skiff/internal/version"
)

// TestMain lets the tests run this executable as another process that publishes its state in DIR,
// says so, and exits without a message when its standard input ends.
func TestMain(m *testing.M) {
	dir := os.Getenv("DIR")
	if dir == "" {
		os.Exit(m.Run())
	}
	w, err := runstate.Open(dir, datadir.Server)
	if err != nil {
		os.Stdout.WriteString(err.Error() + "\n")
		os.Exit(1)
	}
	if os.Getenv("READY") != "" {
		w.Ready(runstate.Summary{URL: "https://192.0.2.1:6443"})
	}
	os.Stdout.WriteString("open\n")
	_, _ = io.Copy(io.Discard, os.Stdin)
	runtime.KeepAlive(w) // with its lock
	os.Exit(0)
}

// other runs another process that publishes its state, and returns a function that ends it.
func other(t *testing.T, dir string, env ...string) (end func()) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(append(os.Environ(), "DIR="+dir), env...)
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "open\n" {
		t.Fatalf("the other process: %q, %v", line, err)
	}
	return func() {
		t.Helper()
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil {
			t.Fatal(err)
		}
	}
}

func open(t *testing.T, dir string) *runstate.Writer {
	t.Helper()
	w, err := runstate.Open(dir, datadir.Server)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func read(t *testing.T, dir string) *runstate.State {
	t.Helper()
	s, err := runstate.Read(dir)
	if err != nil || s == nil {
		t.Fatalf("state %v, %v", s, err)
	}
	return s
}

// TestLife follows a process through all phases.
func TestLife(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "skiff", "1234")
	if s, err := runstate.Read(dir); s != nil || err != nil {
		t.Errorf("before the first start: %v, %v", s, err)
	}
	w := open(t, dir)
	s := read(t, dir)
	if s.Phase != runstate.Starting || !s.Running() || s.Role != datadir.Server || s.PID != os.Getpid() || s.Version != version.Skiff || s.Started.IsZero() || s.Before != nil {
		t.Errorf("at the start: %+v", s)
	}
	w.Step("store", 3*time.Millisecond)
	w.Step("runtime", time.Second)
	if s = read(t, dir); len(s.Steps) != 2 || s.Steps[1] != (runstate.Step{Name: "runtime", Took: time.Second}) {
		t.Errorf("steps: %+v", s.Steps)
	}
	what := runstate.Summary{URL: "https://192.0.2.1:6443", Node: "box", Kubeconfig: "/etc/skiff/kubeconfig.yaml"}
	w.Ready(what)
	if s = read(t, dir); s.Phase != runstate.Ready || s.Summary != what || !s.Running() {
		t.Errorf("when ready: %+v", s)
	}
	w.Stopping()
	if s = read(t, dir); s.Phase != runstate.Stopping || !s.Running() {
		t.Errorf("while it stops: %+v", s)
	}
	w.End(nil)
	if s = read(t, dir); s.Phase != runstate.Stopped || s.Running() || s.Error != "" {
		t.Errorf("at the end: %+v", s)
	}
	for name, mode := range map[string]os.FileMode{"state.json": 0o644, "state.lock": 0o600} {
		if st, err := os.Stat(filepath.Join(dir, name)); err != nil || st.Mode().Perm() != mode {
			t.Errorf("%s: %v, %v", name, st.Mode(), err)
		}
	}
}

// TestFailures checks what a process reports about those before it, which an init system restarts.
func TestFailures(t *testing.T) {
	dir := t.TempDir()
	for n := 1; n <= 3; n++ {
		open(t, dir).End(errors.New("port 6443 is in use"))
		if s := read(t, dir); s.Phase != runstate.Failed || s.Error != "port 6443 is in use" || s.Running() {
			t.Errorf("failure %d: %+v", n, s)
		}
	}
	w := open(t, dir)
	if s := read(t, dir); s.Error != "" || s.Before == nil || s.Before.Count != 3 || s.Before.Error != "port 6443 is in use" || s.Before.Time.IsZero() {
		t.Errorf("after three failures: %+v, %+v", s, s.Before)
	}
	w.Ready(runstate.Summary{URL: "https://192.0.2.1:6443"})
	w.End(errors.New("the disk is full"))
	w = open(t, dir)
	if s := read(t, dir); s.Before == nil || s.Before.Count != 1 || s.Before.Error != "the disk is full" {
		t.Errorf("after a failure of one that was ready: %+v", s.Before)
	}
	w.End(nil)
	w = open(t, dir)
	defer w.End(nil)
	if s := read(t, dir); s.Before != nil {
		t.Errorf("after a stop as requested: %+v", s.Before)
	}
}

// TestKilled checks that a process that cannot report its end counts as failed.
func TestKilled(t *testing.T) {
	for _, env := range []string{"READY=", "READY=yes"} {
		dir := t.TempDir()
		end := other(t, dir, env)
		pid := read(t, dir).PID
		if s := read(t, dir); !s.Running() || s.PID == os.Getpid() {
			t.Errorf("%s: a running process: %+v", env, s)
		}
		end()
		if s := read(t, dir); s.Phase != runstate.Failed || s.PID != pid || !strings.Contains(s.Error, "killed or crashed") {
			t.Errorf("%s: after it was killed: %+v", env, s)
		}
		w := open(t, dir)
		if s := read(t, dir); s.Before == nil || s.Before.Count != 1 || !strings.Contains(s.Before.Error, "killed or crashed") {
			t.Errorf("%s: seen by the next one: %+v", env, s.Before)
		}
		w.End(nil)
	}
}

// TestSecondProcess checks that a process that is started by mistake does not replace the state of
// the one that runs, however it ends.
func TestSecondProcess(t *testing.T) {
	dir := t.TempDir()
	end := other(t, dir, "READY=yes")
	defer end()
	w, err := runstate.Open(dir, datadir.Agent)
	if !errors.Is(err, runstate.ErrRunning) {
		t.Errorf("a second process: %v", err)
	}
	w.Step("store", 0)
	w.Ready(runstate.Summary{})
	w.Stopping()
	w.End(errors.New("in use"))
	if s := read(t, dir); s.Phase != runstate.Ready || s.PID == os.Getpid() || s.Error != "" {
		t.Errorf("the first one's state: %+v", s)
	}
}

// TestWait follows another process that is started later, and ends without a message.
func TestWait(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "later")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	watching := make(chan struct{})
	seen := make(chan []runstate.Phase, 1)
	go func() {
		var phases []runstate.Phase
		_, err := runstate.Wait(ctx, dir, func(s *runstate.State) bool {
			if s == nil {
				if phases == nil {
					close(watching)
				}
				phases = append(phases, "")
				return false
			}
			if phases[len(phases)-1] != s.Phase {
				phases = append(phases, s.Phase)
			}
			return s.Phase == runstate.Failed
		})
		if err != nil {
			t.Error(err)
		}
		seen <- phases
	}()
	<-watching
	end := other(t, dir, "READY=yes")
	if _, err := runstate.Wait(ctx, dir, func(s *runstate.State) bool { return s != nil && s.Phase == runstate.Ready }); err != nil {
		t.Error(err)
	}
	end()
	if phases := <-seen; phases[len(phases)-1] != runstate.Failed {
		t.Errorf("phases %q", phases)
	}
	cancel()
	if _, err := runstate.Wait(ctx, dir, func(*runstate.State) bool { return false }); !errors.Is(err, context.Canceled) {
		t.Errorf("after the context has ended: %v", err)
	}
}

// TestUnwritable checks that a process runs on if its state cannot be written.
func TestUnwritable(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "run")
	w := open(t, dir)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	w.Step("store", 0)
	w.End(nil)
	if s, err := runstate.Read(dir); s != nil || err != nil {
		t.Errorf("state %v, %v", s, err)
	}
}

func TestFirstSinceBoot(t *testing.T) {
	dir := t.TempDir()
	expect := func(after string, want bool) {
		t.Helper()
		if got := runstate.FirstSinceBoot(dir); got != want {
			t.Errorf("after %s: got %t", after, got)
		}
	}
	expect("a boot", true)
	other(t, dir)()
	expect("a start that has failed", true)
	other(t, dir, "READY=yes")()
	expect("a process that was ready", false)
	if err := runstate.Reset(dir); err != nil {
		t.Fatal(err)
	}
	expect("an installation", false)
}
