package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/internal/migrate/move"
)

// A move and an undo take down the network that the user's session may run through. So a process of their own does the
// work and writes to a log, which the command only follows.

const (
	flagDetached = "detached"
	migrationLog = move.Dir + "/log"
	// lockFD is the descriptor with which the detached process inherits the lock.
	lockFD = 3
)

func detachedFlag() cli.Flag { return &cli.BoolFlag{Name: flagDetached, Hidden: true} }

// isDetached reports whether this is the detached process, and prepares that.
func isDetached(c *cli.Context) bool {
	if !c.Bool(flagDetached) {
		return false
	}
	syscall.CloseOnExec(lockFD) // services that it starts would keep the lock
	// With KillUserProcesses, systemd kills all that is left of a session.
	if cgroups, _ := os.ReadFile("/proc/self/cgroup"); strings.Contains(string(cgroups), "0::/user.slice/") {
		_ = os.WriteFile("/sys/fs/cgroup/cgroup.procs", []byte("0"), 0)
	}
	return true
}

// detach starts this program in a session of its own, with the lock of the migration. The log is positioned where its output begins.
func detach(args ...string) (*exec.Cmd, *os.File, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	lock, err := move.Lock(move.Dir)
	if err != nil {
		return nil, nil, err
	}
	defer lock.Close()
	out, err := os.OpenFile(migrationLog, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, nil, err
	}
	defer out.Close()
	fmt.Fprintf(out, "%s%s: skiff %s %s\n", logHeading, time.Now().Format(time.DateTime), args[0], args[1])
	log, err := os.Open(migrationLog)
	if err != nil {
		return nil, nil, err
	}
	cmd := exec.Command(self, append(slices.Clone(args), "--"+flagDetached)...) //nolint:noctx // it outlives this process
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles, cmd.SysProcAttr = out, out, []*os.File{lock}, &syscall.SysProcAttr{Setsid: true}
	// If a service starts it, these would make it pass for that service.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return slices.ContainsFunc([]string{"RC_", "SVCNAME=", "NOTIFY_SOCKET=", "WATCHDOG_"}, func(prefix string) bool { return strings.HasPrefix(v, prefix) })
	})
	if _, err = log.Seek(0, io.SeekEnd); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, nil, errors.Join(err, log.Close())
	}
	return cmd, log, nil
}

// logHeading begins the first line of each run in the log.
const logHeading = "== "

// runDetached runs this command again in the detached process, and follows it.
func runDetached(c *cli.Context) error {
	args, _ := c.App.Metadata[argumentsKey].([]string)
	err := followDetached(c, args[1:]...)
	if errors.Is(err, errKilled) && move.Exists(move.Dir) {
		fmt.Fprintf(c.App.Writer, "  note: %v; continuing from its journal\n", err)
		return followDetached(c, resumeArgs()...)
	}
	return err
}

var errKilled = errors.New("the process of the migration was killed")

func followDetached(c *cli.Context, args ...string) error {
	cmd, log, err := detach(args...)
	if err != nil {
		return err
	}
	defer log.Close()
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	// Only Ctrl-C is passed on. SIGTERM may just mean that the session has ended.
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, syscall.SIGINT)
	defer signal.Stop(interrupts)
	interrupted := false
	for tick := time.Tick(50 * time.Millisecond); ; {
		select {
		case <-interrupts:
			interrupted = true
			_ = cmd.Process.Signal(syscall.SIGTERM) // it undoes a move, and completes an undo
		case <-tick:
			if _, err := io.Copy(c.App.Writer, log); err != nil || c.Err() != nil && !interrupted && len(interrupts) == 0 {
				return errors.New("the work goes on; `skiff migrate status` shows how far it has got")
			}
		case err := <-ended:
			_, _ = io.Copy(c.App.Writer, log) // the exit code says enough
			if code := cmd.ProcessState.ExitCode(); code > 0 {
				return exitCode(code)
			} else if err != nil {
				return errKilled
			}
			return nil
		}
	}
}

// resumeMigration continues a migration that a power cut has interrupted, before a start of the service. If the box is
// to go back to k3s, it waits until the service is stopped.
func resumeMigration(c *cli.Context) (stopped bool, err error) {
	if !move.Exists(move.Dir) || os.Geteuid() != 0 {
		return false, nil
	}
	j, err := move.Read(move.Dir)
	if err != nil || j == nil || j.Phase == move.Moved && !j.Unannounced() || j.Phase == move.Finishing {
		return false, err
	}
	cmd, log, err := detach(resumeArgs()...)
	if j.Phase.SkiffMayRun() {
		if err == nil {
			go cmd.Wait() //nolint:errcheck // it has its own log
			log.Close()
		}
		return false, nil
	}
	if err != nil {
		return true, fmt.Errorf("skiff cannot start while k3s has the box: %w", err)
	}
	defer log.Close()
	slog.Warn("the move from k3s was interrupted, and is being undone", "log", migrationLog)
	ctx, cancel := context.WithCancel(c.Context)
	defer cancel()
	go func() { _ = cmd.Wait(); cancel() }()
	if <-ctx.Done(); c.Err() != nil {
		return true, nil
	}
	return true, errors.New("skiff cannot start while k3s has the box; see `skiff migrate status`")
}
