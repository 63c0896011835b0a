package host

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

const (
	// startTimeout has room for a loaded machine: a start usually takes two seconds.
	startTimeout = 90 * time.Second
	// stopTimeout is the time within which skiff guarantees to stop.
	stopTimeout = 10 * time.Second
)

// process is one run of `skiff server` or `skiff agent`.
type process struct {
	name  string // the name for messages
	cmd   *exec.Cmd
	ready <-chan struct{}
	ended chan struct{} // closed after err is set
	err   error
}

// launch runs skiff with a command that keeps running, and does not wait. Each host runs one
// process at a time.
func (h *Host) launch(command string, args []string) {
	h.t.Helper()
	if h.process != nil {
		h.t.Fatalf("%s: a %s is already running", h.Name, h.process.name)
	}
	notify, err := listenForReady(h.Dir)
	if err != nil {
		h.t.Fatal(err)
	}
	log, err := os.OpenFile(h.logFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		h.t.Fatal(err)
	}
	defer log.Close()
	// Use the umask of hardened boxes, which must not affect the users in containers.
	line := append([]string{"sh", "-c", `umask 077 && exec "$0" "$@"`, h.Binary, command}, args...)
	if h.Hostname != "" {
		line = append([]string{"unshare", "--uts", "sh", "-c", `busybox hostname "$0" && exec "$@"`, h.Hostname}, line...)
	}
	line = h.place.confined(line)
	cmd := h.Command(context.Background(), line[0], line[1:]...)
	cmd.Env = append(cmd.Env, "NOTIFY_SOCKET="+notify.address)
	cmd.Stdout, cmd.Stderr = log, log
	// Use a separate session, so that Ctrl-C does not reach skiff. The tests stop it themselves.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	p := &process{name: "skiff " + command, cmd: cmd, ready: notify.ready, ended: make(chan struct{})}
	if err := cmd.Start(); err != nil {
		notify.conn.Close()
		h.t.Fatalf("start %s: %v", p.name, err)
	}
	go notify.read()
	go func() {
		defer close(p.ended)
		p.err = cmd.Wait()
		notify.conn.Close()
	}()
	h.process, h.used = p, true
}

// AwaitReady returns when the launched server or agent has reported that it is ready.
func (h *Host) AwaitReady() {
	h.t.Helper()
	if err := h.Outcome(); err != nil {
		h.t.Fatal(err)
	}
}

// Outcome is like AwaitReady, but returns the error.
func (h *Host) Outcome() error {
	p := h.process
	select {
	case <-p.ready:
		return nil
	case <-p.ended:
		h.process = nil
		return fmt.Errorf("%s: %s exited: %v", h.Name, p.name, p.err)
	case <-time.After(startTimeout):
		return fmt.Errorf("%s: %s was not ready within %s", h.Name, p.name, startTimeout)
	}
}

// PID returns the process ID of the running server or agent.
func (h *Host) PID() int { return h.process.cmd.Process.Pid }

// Stop stops the server or agent with SIGTERM, like an init system. It must exit in time and
// without an error; containers keep running.
func (h *Host) Stop() {
	h.t.Helper()
	name := h.process.name
	if err := h.end(syscall.SIGTERM); err != nil {
		h.t.Fatalf("%s: %s after SIGTERM: %v", h.Name, name, err)
	}
}

// Kill kills the server or agent with SIGKILL.
func (h *Host) Kill() {
	h.t.Helper()
	_ = h.end(syscall.SIGKILL) // the error says that it was killed
}

// Wait waits until the server or agent exits by itself, and returns its error.
func (h *Host) Wait() error {
	h.t.Helper()
	p := h.process
	select {
	case <-p.ended:
		h.process = nil
		return p.err
	case <-time.After(startTimeout):
		h.t.Fatalf("%s: %s did not exit within %s", h.Name, p.name, startTimeout)
		return nil
	}
}

func (h *Host) end(signal os.Signal) error {
	p := h.process
	h.process = nil
	if err := p.cmd.Process.Signal(signal); err != nil {
		return fmt.Errorf("%w; it had exited already: %w", err, p.err)
	}
	select {
	case <-p.ended:
		return p.err
	case <-time.After(stopTimeout):
		_ = p.cmd.Process.Kill()
		<-p.ended
		return fmt.Errorf("it did not exit within %s", stopTimeout)
	}
}

// endProcess stops the process if the test has not done so.
func (h *Host) endProcess() {
	if h.process == nil {
		return
	}
	name := h.process.name
	if err := h.end(syscall.SIGTERM); err != nil {
		h.t.Errorf("%s: %s after SIGTERM: %v", h.Name, name, err)
	}
}
