package monitor

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// executable is the monitor, "" if it cannot be compiled.
var executable string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "monitor")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	if _, err := exec.LookPath("gcc"); err == nil {
		executable = filepath.Join(dir, "monitor")
		if out, err := exec.Command("gcc", "-o", executable, "monitor.c").CombinedOutput(); err != nil {
			panic(string(out))
		}
	}
	m.Run()
}

// detach is a runtime whose process reads its exit code from its input, and prints it. The shell must
// not wait for the process, as it would then reap it.
const detach = `exec 9<&0; sh -c 'read code <&9; echo bye $code; exit $code' & echo $! >pid; exec true`

// fixture is a process with pipes.
type fixture struct {
	*Process
	t *testing.T
	// in and out are the test's ends of the pipes.
	in, out *os.File
}

func start(t *testing.T, args ...string) *fixture {
	t.Helper()
	if executable == "" {
		t.Skip("needs gcc: run scripts/deps")
	}
	f := &fixture{t: t}
	stdin, in, err := os.Pipe()
	out, stdout, err2 := os.Pipe()
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	f.in, f.out = in, out
	dir := t.TempDir()
	f.Process, err = Start(Command{
		Monitor: executable, Dir: dir, Args: append(args, dir), Env: []string{"PATH=" + os.Getenv("PATH")},
		Stdin: stdin, Stdout: stdout, KeepStdin: in, KeepStdout: out,
	})
	stdin.Close()
	stdout.Close()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		f.Abort()
		f.Close()
		in.Close()
		out.Close()
	})
	return f
}

func (f *fixture) started() int {
	f.t.Helper()
	pid, err := f.WaitStarted()
	if err != nil {
		f.t.Fatal(err)
	}
	return pid
}

// reopen does what a restart of skiff does.
func (f *fixture) reopen(owns bool) (console *os.File) {
	f.t.Helper()
	f.Close()
	var err error
	if f.Process, console, err = Open(f.dir, func(int) bool { return owns }); err != nil {
		f.t.Fatal(err)
	}
	return console
}

func (f *fixture) wantExit(code int) {
	f.t.Helper()
	if exit := f.Wait(); exit.Code != code || exit.Time.Year() < 2000 {
		f.t.Errorf("got %+v, want code %d", exit, code)
	}
}

// awaitNotification waits for a notification from the monitor, and leaves it unread.
func (f *fixture) awaitNotification() {
	f.t.Helper()
	raw, err := f.conn.SyscallConn()
	if err == nil {
		err = raw.Read(func(fd uintptr) bool {
			n, _, _ := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK)
			return n > 0
		})
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

// line reads a line of output, without reading ahead.
func (f *fixture) line() string {
	var line []byte
	for b := make([]byte, 1); ; line = append(line, b[0]) {
		if _, err := f.out.Read(b); err != nil || b[0] == '\n' {
			return string(line)
		}
	}
}

func parent(t *testing.T, pid int) int {
	t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	ppid, _ := strconv.Atoi(string(bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])[1]))
	return ppid
}

// monitors returns the active and the standby monitor of a child.
func monitors(t *testing.T, child int) map[string]*pidfd {
	t.Helper()
	active := parent(t, child)
	return map[string]*pidfd{"active": mustOpen(t, active), "standby": mustOpen(t, parent(t, active))}
}

func mustOpen(t *testing.T, pid int) *pidfd {
	t.Helper()
	p, err := openPidfd(pid)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.close)
	return p
}

// kill kills the named monitors, and waits until they have exited.
func kill(t *testing.T, all map[string]*pidfd, names string) {
	t.Helper()
	for name := range strings.FieldsSeq(names) {
		if err := all[name].signal(unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		all[name].wait()
	}
}

// suspend stops a process until resume is called.
func suspend(t *testing.T, p *pidfd) (resume func()) {
	t.Helper()
	if err := p.signal(unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	return func() { _ = p.signal(unix.SIGCONT) }
}

// A process and its exit code survive the kill of either monitor, whenever skiff restarts.
func TestOneMonitorKilled(t *testing.T) {
	for _, victim := range []string{"", "active", "standby"} {
		for _, restart := range []string{"never", "before the exit", "during the exit"} {
			t.Run(victim+" killed, restart "+restart, func(t *testing.T) {
				f := start(t, "/bin/sh", "-c", detach)
				pid := f.started()
				all, process := monitors(t, pid), mustOpen(t, pid)
				if restart != "never" {
					f.Close()
				}
				kill(t, all, victim)
				if restart == "before the exit" {
					f.reopen(false)
					f.started()
				}
				fmt.Fprintln(f.in, 42)
				if restart == "during the exit" {
					process.wait()
					f.reopen(false)
					f.started()
				}
				f.wantExit(42)
				if out, _ := io.ReadAll(f.out); string(out) != "bye 42\n" {
					t.Errorf("output %q", out)
				}
				all["active"].wait()
				all["standby"].wait()
			})
		}
	}
}

func TestMonitorsKilledDuringStart(t *testing.T) {
	for victims, survives := range map[string]bool{"active": true, "standby": true, "active standby": false} {
		t.Run(victims, func(t *testing.T) {
			f := start(t, "/bin/sh", "-c", `echo $$; read go; `+detach)
			pid, _ := strconv.Atoi(f.line())
			runtime := mustOpen(t, pid)
			kill(t, monitors(t, pid), victims)
			if !survives {
				if _, err := f.WaitStarted(); !errors.Is(err, errKilled) {
					t.Errorf("got %v, want %v", err, errKilled)
				}
				runtime.wait()
				return
			}
			fmt.Fprintln(f.in, "go")
			f.started()
			fmt.Fprintln(f.in, 3) // not earlier, or the shell might reap the process
			f.wantExit(3)
		})
	}
}

func TestBothMonitorsKilled(t *testing.T) {
	for _, restart := range []bool{false, true} {
		f := start(t, "/bin/sh", "-c", detach)
		kill(t, monitors(t, f.started()), "standby active")
		if restart {
			if f.reopen(false); f.started() == 0 || f.Running() {
				t.Error("a process with the same PID was taken for the container's")
			}
			f.reopen(true)
			f.started()
		}
		if err := f.Signal(0); err != nil {
			t.Fatalf("the process has not survived: %v", err)
		}
		handle := f.handle.Load()
		fmt.Fprintln(f.in, 42)
		if code := f.Wait().Code; code != 42 {
			if _, known := handle.reapedStatus(); known || code != UnknownCode { // before Linux 6.15
				t.Errorf("exit code %d", code)
			}
		}
	}
}

func TestSignals(t *testing.T) {
	f := start(t, "/bin/sh", "-c", detach)
	pid := f.started()
	for _, m := range monitors(t, pid) {
		if err := errors.Join(m.signal(unix.SIGTERM), m.signal(unix.SIGHUP)); err != nil { // no effect
			t.Fatal(err)
		}
	}
	if status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)); bytes.Contains(status, []byte("SigBlk:\tfff")) {
		t.Errorf("the process has the signal mask of the monitor:\n%s", status)
	}
	if err := f.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	f.wantExit(128 + 15)
	if s, _ := readState(f.dir); s.Phase != exited {
		t.Errorf("the monitors have not seen the exit: %+v", s)
	}
}

func TestFailedStart(t *testing.T) {
	for want, args := range map[string][]string{
		"run the runtime: no such file or directory": {"/missing"},
		"the runtime exited with code 9":             {"/bin/sh", "-c", "exit 9"},
		"the runtime exited with code 0":             {"/bin/sh", "-c", "true without a PID file"},
		"the runtime exited with code 137":           {"/bin/sh", "-c", "read never"},
	} {
		f := start(t, args...)
		if strings.HasSuffix(want, "137") {
			f.Abort()
		}
		if _, err := f.WaitStarted(); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestProcessExitsBeforeRuntime(t *testing.T) {
	// cat ends with its input, which is the output of the process, and never reaps it.
	f := start(t, "/bin/sh", "-c", `mkfifo fifo; sh -c 'exit 5' >fifo & echo $! >pid; exec cat fifo`)
	f.started()
	f.wantExit(5)
}

func TestKeptFiles(t *testing.T) {
	f := start(t, "/bin/sh", "-c", `exec 9<&0; cat <&9 & echo $! >pid; exec true`)
	f.started()
	console, peer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	if err := f.KeepConsole(console); err != nil {
		t.Fatal(err)
	}
	console.Close()
	f.in.Close()

	console = f.reopen(false)
	defer console.Close()
	f.started()
	fmt.Fprint(peer, "x")
	if n, err := console.Read(make([]byte, 1)); n != 1 {
		t.Fatalf("the console after a restart: %v", err)
	}
	if err := f.Signal(0); err != nil {
		t.Errorf("the input has ended with skiff's copy: %v", err)
	}
	f.CloseStdin()
	f.wantExit(0)
}

// Skiff may exit before the monitor has read its requests, and with notifications that it has not read itself.
func TestRequestsBeforeRestart(t *testing.T) {
	f := start(t, "/bin/sh", "-c", detach)
	all := monitors(t, f.started())
	kill(t, all, "active") // the standby then sends a notification
	console, peer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer console.Close()
	defer peer.Close()

	f.awaitNotification()
	resume := suspend(t, all["standby"])
	f.CloseStdin()
	if err := f.KeepConsole(console); err != nil {
		t.Fatal(err)
	}
	f.Close()
	resume()

	kept := f.reopen(false)
	defer kept.Close()
	fmt.Fprint(peer, "x")
	if n, err := kept.Read(make([]byte, 1)); n != 1 {
		t.Errorf("the console after a restart: %v", err)
	}

	// The process ends with its input, unless the monitor still keeps that open.
	f.in.Close()
	defer time.AfterFunc(10*time.Second, f.Abort).Stop()
	f.wantExit(0)
	all["standby"].wait()
}

// TestShutdownOfTheBox has nobody read the output of a process that says much while it stops.
func TestShutdownOfTheBox(t *testing.T) {
	f := start(t, "/bin/sh", "-c", `exec 9<&0; (read go <&9; head -c 1000000 /dev/zero) & echo $! >pid`)
	all := monitors(t, f.started())
	f.Close()
	for _, m := range all {
		if err := m.signal(unix.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	fmt.Fprintln(f.in)
	for _, m := range all {
		m.wait()
	}
	if s, _ := readState(f.dir); s.Phase != exited || s.Code != 0 {
		t.Errorf("got %+v, want an exit with 0", s)
	}
}
