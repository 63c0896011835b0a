package host

import (
	"bytes"
	"context"
	"errors"
	"os/exec"
	"strings"
	"time"
)

// patience is the timeout for every command that should exit by itself.
const patience = 2 * time.Minute

// Result is the result of a command.
type Result struct {
	Stdout, Stderr string
	// Code is the exit code, -1 after a signal.
	Code int
}

// Command prepares a command that runs in the host's namespaces, with the environment of a user on
// the host. If the host has its own mounts, the command runs in the directory /. The names skiff
// and kubectl stand for the skiff under test and its built-in kubectl. The process can be sent
// signals, because it is the command itself.
func (h *Host) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	switch name {
	case "skiff":
		name = h.Binary
	case "kubectl":
		name, args = h.Binary, append([]string{"kubectl"}, args...)
	}
	cmd := exec.CommandContext(ctx, "nsenter", h.place.enter(name, args...)...)
	cmd.Env = h.place.environ()
	cmd.WaitDelay = 10 * time.Second // on a busy machine, the last output can take more than a second to be copied
	return cmd
}

// Run runs a command and returns its result, whatever that is.
func (h *Host) Run(name string, args ...string) Result {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return h.Finish(h.Command(ctx, name, args...))
}

// Finish runs a command that Command has prepared, and returns its result, whatever that is.
func (h *Host) Finish(cmd *exec.Cmd) Result {
	h.t.Helper()
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		h.t.Fatalf("%s: %v", line(cmd), err)
	}
	return Result{Stdout: stdout.String(), Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode()}
}

// Skiff runs skiff, which must succeed, and returns its output.
func (h *Host) Skiff(args ...string) string {
	h.t.Helper()
	return h.must("skiff", args)
}

// Kubectl runs `skiff kubectl`, which must succeed, and returns its output.
func (h *Host) Kubectl(args ...string) string {
	h.t.Helper()
	return h.must("kubectl", args)
}

// Import imports image archives into the running server's store.
func (h *Host) Import(archives ...string) {
	h.t.Helper()
	h.Skiff(append([]string{"images", "import"}, archives...)...)
}

func (h *Host) must(name string, args []string) string {
	h.t.Helper()
	r := h.Run(name, args...)
	if r.Code != 0 {
		h.t.Fatalf("%s %s: exit code %d\n%s%s", name, strings.Join(args, " "), r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

// line returns the command as a user would type it on the host.
func line(cmd *exec.Cmd) string {
	_, typed, _ := strings.Cut(strings.Join(cmd.Args, " "), " -- ")
	return typed
}
