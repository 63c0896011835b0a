// Package container boots init systems in containers, for tests of what Skiff does to a whole box. A
// container has the programs of this machine, but its own files, processes, mounts and cgroups:
//
//	c := container.Boot(t, container.Config{Init: container.Systemd})	// removed at the end of the test
//	r := c.Run("skiff", "install")
//	c.Reboot()
//	changes := c.Files().Minus(before)
//
// The init system is the real one, but runs nothing besides what the test installs. Everything in this
// package needs root, and util-linux. `scripts/inits` gets the init systems that the machine lacks.
package container

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Config configures a container.
type Config struct {
	Init Init
	// Enter is the beginning of a command line that runs a command in the network namespace to use,
	// such as nsenter --net=PATH. By default, the container gets one with only loopback.
	Enter []string
	// Files are files to write before the first boot, by their paths in the container.
	Files map[string]string
	// Layers are directories whose usr and etc the container sees above the machine's.
	Layers []string
	// Prepare is a shell script that runs in the container at each boot, before the init system.
	Prepare string
	// Disk is the size in bytes of a disk for all files of the container, which loses unsynced data
	// in PowerOff. It is only mounted inside, so Dir and Files do not show it. 0 means none.
	Disk int64
}

// Container is a box in a container.
type Container struct {
	// Dir is the container's root directory as seen from outside. Directories of the machine are only
	// visible inside.
	Dir string

	t      testing.TB
	cfg    Config
	work   string // has Dir and all files of the container
	groups cgroups
	first  *exec.Cmd
	// pid is the container's first process.
	pid int
}

// Boot starts a container, and removes it at the end of the test. It skips the test if the machine
// lacks what the container needs.
func Boot(t testing.TB, cfg Config) *Container {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("containers need root")
	}
	layers, err := cfg.Init.layers()
	if err != nil {
		t.Skip(err)
	}
	work := t.TempDir()
	c := &Container{Dir: filepath.Join(work, "root"), t: t, cfg: cfg, work: work}
	if err := errors.Join(c.build(append(layers, cfg.Layers...)), c.formatDisk()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.remove)
	c.PowerOn()
	return c
}

// PowerOn boots the container again after PowerOff.
func (c *Container) PowerOn() {
	c.t.Helper()
	err := c.awaitDiskUnused()
	if err != nil {
		c.t.Fatal(err)
	}
	if c.groups, err = newCgroups(filepath.Base(filepath.Dir(c.work)) + "-" + filepath.Base(c.work)); err != nil {
		c.t.Fatal(err)
	}
	// The shell joins the cgroups before it creates the namespaces, which makes them the roots of the
	// container's hierarchies.
	line := append([]string{}, c.cfg.Enter...)
	line = append(line, "sh", "-c", c.groups.join()+`exec "$0" "$@"`,
		"unshare", "--mount", "--pid", "--fork", "--kill-child", "--uts", "--ipc", "--cgroup", "--propagation", "private")
	if c.cfg.Enter == nil {
		line = append(line, "--net")
	}
	line = append(line, "sh", "-c", bootScript, c.work, c.groups.mount(), c.cfg.Prepare)
	line = append(line, c.cfg.Init.command...)
	log, err := os.OpenFile(filepath.Join(c.work, "console"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		c.t.Fatal(err)
	}
	defer log.Close()
	c.first = exec.Command(line[0], line[1:]...)
	c.first.Stdout, c.first.Stderr = log, log
	c.first.Env = append([]string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "container=test", "TERM=dumb"}, c.cfg.Init.env...)
	c.first.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // if the test is killed
	if err := c.first.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.awaitBoot()
}

// bootTimeout has room for a loaded machine: a boot usually takes less than a second.
const bootTimeout = time.Minute

func (c *Container) awaitBoot() {
	c.t.Helper()
	for deadline := time.Now().Add(bootTimeout); ; time.Sleep(10 * time.Millisecond) {
		if c.entered() && c.Run("sh", "-c", c.cfg.Init.booted).Code == 0 {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("%s does not boot:\n%s", c.cfg.Init.Name, c.console())
		}
	}
}

// rootMark is a file in the root directory of each container.
const rootMark = ".container"

// entered sets the first process, and reports whether it is in the container's root directory. Before
// that, a command in its namespaces would see the files of the machine.
func (c *Container) entered() bool {
	c.pid = firstProcess(c.first.Process.Pid)
	_, err := os.Stat(filepath.Join(c.Root(), rootMark))
	return err == nil
}

// Root returns the path at which the machine sees the files and mounts of the running container.
func (c *Container) Root() string { return fmt.Sprintf("/proc/%d/root", c.pid) }

// firstProcess returns the child of unshare(1), 0 if there is none yet.
func firstProcess(unshare int) (pid int) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", unshare))
	if err != nil {
		return 0
	}
	_, _ = fmt.Sscan(string(b), &pid) // 0 without children
	return pid
}

func (c *Container) console() []byte {
	b, err := os.ReadFile(filepath.Join(c.work, "console"))
	if err != nil {
		return []byte(err.Error())
	}
	return b
}

// Result is the result of a command.
type Result struct {
	Stdout, Stderr string
	// Code is the exit code, -1 after a signal.
	Code int
}

// Command prepares a command that runs in the container.
func (c *Container) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	line := append([]string{"--target", fmt.Sprint(c.pid), "--mount", "--pid", "--uts", "--ipc", "--net", "--cgroup", "--root", "--wd", "--", name}, args...)
	cmd := exec.CommandContext(ctx, "nsenter", line...)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/tmp", "TERM=dumb"}
	cmd.WaitDelay = time.Second
	return cmd
}

// patience is the timeout for every command that should exit by itself.
const patience = 2 * time.Minute

// Run runs a command in the container, and returns its result, whatever that is.
func (c *Container) Run(name string, args ...string) Result {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return c.Finish(c.Command(ctx, name, args...))
}

// Finish runs a command that Command has prepared, and returns its result, whatever that is.
func (c *Container) Finish(cmd *exec.Cmd) Result {
	c.t.Helper()
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) && !errors.Is(err, exec.ErrWaitDelay) {
		c.t.Fatalf("%s: %v", strings.Join(cmd.Args, " "), err)
	}
	return Result{Stdout: stdout.String(), Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode()}
}

// Install copies a file of the machine into the container.
func (c *Container) Install(from, to string) {
	c.t.Helper()
	f, err := os.Open(from)
	if err != nil {
		c.t.Fatal(err)
	}
	defer f.Close()
	cmd := c.Command(context.Background(), "sh", "-c", `mkdir -p "${1%/*}" && cat >"$1" && chmod 755 "$1"`, "sh", to)
	cmd.Stdin = f
	if r := c.Finish(cmd); r.Code != 0 {
		c.t.Fatalf("copy %s: %s", from, r.Stderr)
	}
}

// Reboot stops everything in the container without a warning, and boots it again with the same files.
func (c *Container) Reboot() {
	c.t.Helper()
	c.PowerOff()
	c.PowerOn()
}

// PowerOff stops everything in the container without a warning.
func (c *Container) PowerOff() {
	c.t.Helper()
	if c.first.ProcessState != nil {
		return
	}
	if err := c.cutDisk(); err != nil {
		c.t.Errorf("cut the power of the disk: %v", err)
	}
	if err := c.kill(); err != nil {
		c.t.Errorf("stop the container's processes: %v", err)
	}
	if err := c.groups.remove(); err != nil {
		c.t.Errorf("the container's cgroups: %v", err)
	}
}

// kill kills all processes of the container, and waits until they are gone. Empty cgroups do not
// show that, because what Run has started is not in them. The first process of a PID namespace is
// the last to exit.
func (c *Container) kill() error {
	first, err := unix.PidfdOpen(firstProcess(c.first.Process.Pid), 0)
	_ = c.first.Process.Kill() // --kill-child kills the first process, and with it all others
	_ = c.first.Wait()
	if err != nil { // it has exited, or has not started
		return nil
	}
	defer unix.Close(first)
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(first), Events: unix.POLLIN}}, int(patience.Milliseconds()))
		if n == 0 {
			return os.ErrDeadlineExceeded
		}
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

func (c *Container) remove() {
	c.PowerOff()
	if c.t.Failed() {
		c.t.Logf("the console of %s:\n%s", c.cfg.Init.Name, c.console())
	}
}
