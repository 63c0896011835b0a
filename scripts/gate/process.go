package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// grace is the time that a suite has to clean up after an interrupt.
const grace = 30 * time.Second

// errStopped means that the gate has received a signal.
var errStopped = errors.New("stopped; make gate continues with it")

// inherited matches the variables that suites get: where tools are, and how to reach mirrors. Others, such as
// FOCUS, SKIFF_BINARY or RERUN_FAILED, would change what a result means.
var inherited = regexp.MustCompile(`(?i)^(PATH|HOME|USER|LANG|TERM|XDG_\w+|GO(VULNDB|ROOT|PATH|CACHE|MODCACHE|PROXY|SUMDB|NOSUMDB|PRIVATE|TOOLCHAIN)|\w+_proxy|(npm_config|PIP|SSL|NODE|GIT|CURL|REQUESTS)_\w+)=`)

// mark is a variable that all processes of a suite inherit, also those that leave its process group.
func mark(tmp string) string { return "GATE_DIR=" + tmp }

// execute runs a command of the shell, and returns passed or failed. None of its processes outlives it.
func execute(ctx context.Context, command, tmp, logFile string) (result string, err error) {
	if err := os.MkdirAll(filepath.Dir(logFile), 0o755); err != nil {
		return "", err
	}
	log, err := os.Create(logFile)
	if err != nil {
		return "", err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, "sh", "-c", command)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return !inherited.MatchString(v) }), "TMPDIR="+tmp, mark(tmp))
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	// The same as Ctrl-C, which make, go and the scripts all handle.
	cmd.Cancel, cmd.WaitDelay = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }, grace
	err = cmd.Run()
	killMarked(mark(tmp))
	switch {
	case ctx.Err() != nil:
		return "", errStopped
	case cmd.ProcessState == nil:
		return "", err
	case err != nil:
		return failed, nil
	}
	return passed, nil
}

// killMarked kills all processes that have a variable in their environment, and waits for their end.
func killMarked(variable string) {
	for deadline, found := time.Now().Add(grace), true; found && time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		found = false
		files, _ := filepath.Glob("/proc/[0-9]*/environ") // the pattern is valid
		for _, file := range files {
			env, _ := os.ReadFile(file) // the process has ended, or is another user's
			if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file))); err == nil && bytes.Contains(env, []byte(variable+"\x00")) {
				found = syscall.Kill(pid, syscall.SIGKILL) == nil || found
			}
		}
	}
}

// tempDir is the suites' TMPDIR. Its lock keeps two gates from running at once. Its name is short, because the paths
// of sockets must be, and fixed, so that a gate finds what a killed one has left.
type tempDir struct{ *os.File }

// lockTempDir locks the directory, and ends the processes of a gate that was killed.
func lockTempDir() (*tempDir, error) {
	path := filepath.Join(os.TempDir(), "gate")
	if err := os.Mkdir(path, 0o755); err == nil {
		err = errors.Join(os.Chmod(path, os.ModeSticky|0o777), os.WriteFile(filepath.Join(path, ownFile), nil, 0o600))
		if err != nil {
			return nil, err
		}
	}
	if info, err := os.Lstat(filepath.Join(path, ownFile)); err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
		return nil, fmt.Errorf("cannot use %s, which the gate has not created; move it away, or set TMPDIR", path)
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("another gate is running on this machine: lock %s: %w", path, err)
	}
	killMarked(mark(path))
	return &tempDir{f}, nil
}

// ownFile shows that the gate has created the directory, and may empty it.
const ownFile = ".gate"

// clean removes what a suite has left on the machine.
func (d *tempDir) clean(out io.Writer) error {
	cmd := exec.Command(cleanupScript, d.Name())
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // a second Ctrl-C does not interrupt it
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", cleanupScript, err)
	}
	return nil
}

// release unlocks the directory, and removes it if it is empty.
func (d *tempDir) release() {
	if entries, err := os.ReadDir(d.Name()); err == nil && len(entries) == 1 {
		_, _ = os.Remove(filepath.Join(d.Name(), ownFile)), os.Remove(d.Name()) // otherwise the next run uses it
	}
	d.Close()
}
