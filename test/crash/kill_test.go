package crash

import (
	"bufio"
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// rounds returns how often a test kills the store: the given number, unless the environment sets
// it.
func rounds(t *testing.T, short int) int {
	v := os.Getenv("SKIFF_CRASH_ROUNDS")
	if v == "" {
		return short
	}
	n, err := strconv.Atoi(v)
	if err != nil {
		t.Fatalf("SKIFF_CRASH_ROUNDS: %v", err)
	}
	return n
}

// TestKill kills the store at random times. No acknowledged write is lost, not even volatile ones.
func TestKill(t *testing.T) {
	dir, buffer := t.TempDir(), filepath.Join(t.TempDir(), "buffer")
	m := newModel(t)
	n := rounds(t, 6)
	for i := range n {
		live(t, m, life{dir: dir, buffer: buffer, quiet: i%2 == 0, kill: randomTime()})
		if t.Failed() {
			t.Fatalf("in run %d", i)
		}
	}
	live(t, m, life{dir: dir, buffer: buffer, whole: true})
	t.Logf("%d kills: %d writes acknowledged, %d events watched, watch resumed %d times, restarted from a list %d times",
		n, m.acks, m.events, m.resumes, m.relists)
}

// TestLostBuffer removes the log's buffer after each kill, without a reboot. That must be no worse than a power cut.
func TestLostBuffer(t *testing.T) {
	dir, m := t.TempDir(), newModel(t)
	for i := range rounds(t, 4) {
		if live(t, m, life{dir: dir, lossy: i > 0, quiet: true, kill: randomTime()}); t.Failed() {
			t.Fatalf("in run %d", i)
		}
	}
	live(t, m, life{dir: dir, lossy: true, whole: true})
}

// life is one run of the store.
type life struct {
	dir, boot string
	// buffer is the path of the log's buffer, "" for a new one.
	buffer string
	// lossy reports whether volatile changes may have been lost before.
	lossy bool
	kill  moment
	// quiet makes most changes volatile.
	quiet bool
	// whole requests a run that ends with SIGTERM.
	whole bool
}

// moment is the time at which a store is killed: after its start or, if afterReady is set, after it
// is usable.
type moment struct {
	delay      time.Duration
	afterReady bool
}

// randomTime returns a random time, mostly after the start.
func randomTime() moment {
	if rand.IntN(5) == 0 {
		return moment{delay: time.Duration(rand.IntN(40)) * time.Millisecond}
	}
	return moment{delay: time.Duration(rand.IntN(300)) * time.Millisecond, afterReady: true}
}

// live runs a child, ends it, and passes its reports to the model.
func live(t *testing.T, m *model, l life) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), envDir+"="+l.dir, envBoot+"="+l.boot, fmt.Sprintf("%s=%d", envAfter, m.after))
	cmd.Env = append(cmd.Env, envBuffer+"="+cmp.Or(l.buffer, filepath.Join(t.TempDir(), "buffer")))
	if l.quiet {
		cmd.Env = append(cmd.Env, envQuiet+"=1")
	}
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	m.begin()
	kill := func() { _ = cmd.Process.Kill() }
	if !l.kill.afterReady && !l.whole {
		time.AfterFunc(l.kill.delay, kill)
	}
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		ready := m.ready
		m.line(lines.Text(), l.lossy)
		switch {
		case !m.ready || ready:
		case l.whole:
			_ = cmd.Process.Signal(syscall.SIGTERM)
		case l.kill.afterReady:
			time.AfterFunc(l.kill.delay, kill)
		}
	}
	err = cmd.Wait()
	if !m.ready && (l.kill.afterReady || l.whole) || l.whole && err != nil {
		t.Fatalf("the store did not work: %v", err)
	}
}
