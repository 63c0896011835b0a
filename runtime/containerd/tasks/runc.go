package tasks

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// runcLog is the file in a process's directory to which runc writes its messages.
const runcLog = "log.json"

// maxMessage limits the errors of a runtime, which are stored in a container's status. Any empty pipe takes as much.
const maxMessage = 2 << 10

// runcArgs returns a command line of runc. The state is where a shim would put it.
func (r *Runtime) runcArgs(args ...string) []string {
	return append([]string{r.cfg.Runc, "--root", filepath.Join(r.cfg.RuncRoot, r.cfg.Namespace), "--log-format", "json"}, args...)
}

// runcEnv is not the environment of skiff, whose NOTIFY_SOCKET runc would pass to the container. runc
// only lives for milliseconds, in which further threads cost more than they help.
func runcEnv() []string {
	return []string{"PATH=" + os.Getenv("PATH"), "GOMAXPROCS=1"}
}

func runcCommand(ctx context.Context, line ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = runcEnv()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for skiff
	return cmd
}

// runc runs a command of runc that starts no process. stdin may be nil.
func (r *Runtime) runc(ctx context.Context, stdin io.Reader, args ...string) error {
	cmd := runcCommand(ctx, r.runcArgs(args...)...)
	cmd.Stdin = stdin
	if out, err := cmd.CombinedOutput(); err != nil {
		return runcError(args[0], out, err)
	}
	return nil
}

// runcError returns the last error in the log of runc, or else err. People search for this wording,
// which is containerd's.
func runcError(command string, log []byte, err error) error {
	return shorten(fmt.Errorf("OCI runtime %s failed: %s", command, cmp.Or(lastError(log), err.Error())))
}

// lastError returns the last error in the log of runc, or "".
func lastError(log []byte) (message string) {
	for line := range bytes.Lines(log) {
		var entry struct{ Level, Msg string }
		if json.Unmarshal(line, &entry) == nil && entry.Level == "error" {
			message = strings.TrimSpace(entry.Msg)
		}
	}
	return message
}

// shorten leaves out the middle of a long error, which quotes what a pod has asked for. The cause is at the end.
func shorten(err error) error {
	if err == nil || len(err.Error()) <= maxMessage {
		return err
	}
	text := err.Error()
	return errors.New(strings.ToValidUTF8(text[:maxMessage/2]+" ... "+text[len(text)-maxMessage/2:], ""))
}

// isFull reports whether the file system of dir is too full for the files of a start.
func isFull(dir string) bool {
	var fs syscall.Statfs_t
	return syscall.Statfs(dir, &fs) == nil && fs.Blocks > 0 && fs.Bavail < 16
}
