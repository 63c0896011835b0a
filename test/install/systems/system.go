package systems

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skiff/internal/programs"
	"skiff/test/e2e/host"
)

// timeout is the timeout of every command that exits by itself, and of a boot.
const timeout = 3 * time.Minute

// diskSize is the size of a box's disk, which is in memory. It has to be a file system of its own,
// because init systems remount it when they shut down.
const diskSize = 4 << 30

// System is a box that runs a distribution.
type System struct {
	// Host has the box's network namespace and its address.
	*host.Host
	// Root is the directory with the root file system.
	Root string

	t       testing.TB
	runc    string
	dir     string
	booted  *exec.Cmd
	console string
}

// Config describes a box.
type Config struct {
	// Distribution is a name that scripts/rootfs knows.
	Distribution string
	// Network is the network that the box is attached to; nil means a link without a peer.
	Network *host.Network
	Name    string
}

// New creates a box, boots it, and removes it at the end of the test.
func New(t testing.TB, cfg Config) *System {
	t.Helper()
	s := &System{t: t, Host: host.New(t, host.Config{Network: cfg.Network, NodeName: cfg.Name, DiskSize: diskSize})}
	s.dir = s.DataDir
	s.Root, s.console = filepath.Join(s.dir, "root"), filepath.Join(s.dir, "console")
	staged, err := programs.Stage(s.dir, "runc")
	if err != nil {
		t.Fatal(err)
	}
	s.runc = filepath.Join(staged, "runc")
	unpack(t, cfg.Distribution, s.Root)
	if err := errors.Join(s.writeSpec(cfg.Name), os.WriteFile(filepath.Join(s.Root, "etc/hostname"), []byte(cfg.Name+"\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			s.showLogs()
		}
		s.off()
	})
	s.boot()
	return s
}

// unpack unpacks the root file system of a distribution.
func unpack(t testing.TB, distribution, dir string) {
	t.Helper()
	project, err := host.ProjectRoot()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(filepath.Join(project, "scripts", "rootfs"), distribution)
	cmd.Stderr = os.Stderr
	archive, err := cmd.Output()
	if err != nil {
		t.Fatalf("scripts/rootfs %s: %v", distribution, err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("tar", "-xpf", strings.TrimSpace(string(archive)), "--numeric-owner", "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("unpack the root file system: %v\n%s", err, out)
	}
}

func (s *System) runcCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, s.runc, append([]string{"--root", filepath.Join(s.dir, "runc")}, args...)...)
	cmd.WaitDelay = time.Second
	return cmd
}

// boot starts the init system, and waits until it has started its services.
func (s *System) boot() {
	s.t.Helper()
	console, err := os.OpenFile(s.console, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		s.t.Fatal(err)
	}
	defer console.Close()
	s.booted = s.runcCommand(context.Background(), "run", "--bundle", s.dir, s.Name)
	s.booted.Stdout, s.booted.Stderr = console, console
	if err := s.booted.Start(); err != nil {
		s.t.Fatal(err)
	}
	// What an init system leaves in /run does not exist yet at the beginning of the boot.
	s.Eventually("the boot", "sh", "-c", `
		case $(readlink /proc/1/exe) in
		*/systemd) systemctl is-system-running --wait | grep -qE 'running|degraded' ;;
		*/runit*) grep -qsx runsvdir /proc/[0-9]*/comm ;;
		*/init) runlevel | grep -q ' [2-5]$' && ! grep -qsx -e rc -e startpar /proc/[0-9]*/comm ;;
		*/busybox) [ ! -x /sbin/openrc ] || rc-status --runlevel | grep -qx default ;;
		*) false ;;
		esac`)
}

// Eventually repeats a command until it succeeds.
func (s *System) Eventually(what, name string, args ...string) string {
	s.t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(100 * time.Millisecond) {
		out, err := s.Try(name, args...)
		if err == nil {
			return out
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("%s: timeout after %s: %v\n%s", what, timeout, err, out)
		}
	}
}

// Try runs a command in the box like in a new session of root, and returns its output.
func (s *System) Try(name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	out, err := s.runcCommand(ctx, append([]string{"exec", s.Name, name}, args...)...).CombinedOutput()
	return string(out), err
}

// Run runs a command that must succeed.
func (s *System) Run(name string, args ...string) string {
	s.t.Helper()
	out, err := s.Try(name, args...)
	if err != nil {
		s.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return out
}

// Reboot shuts the box down like its user would, and boots it again. Only its disk and its address
// stay.
func (s *System) Reboot() {
	s.t.Helper()
	_, _ = s.Try("reboot") // can end with the box
	ended := make(chan struct{})
	go func() {
		_ = s.booted.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(timeout):
		s.t.Fatalf("the box did not shut down within %s", timeout)
	}
	s.booted = nil
	s.off()
	s.PowerCut()
	s.boot()
}

// off ends everything in the box at once.
func (s *System) off() {
	if out, err := s.runcCommand(context.Background(), "delete", "--force", s.Name).CombinedOutput(); err != nil {
		s.t.Errorf("switch %s off: %v\n%s", s.Name, err, out)
	}
	if s.booted != nil {
		_ = s.booted.Wait()
		s.booted = nil
	}
}

// showLogs prints the ends of the logs that explain most failures.
func (s *System) showLogs() {
	out, _ := s.Try("sh", "-c", `tail -n 30 /var/log/skiff*.log; journalctl --no-pager -n 60; ps -ef`)
	console, _ := os.ReadFile(s.console)
	s.t.Logf("%s: console:\n%s\nlogs:\n%s", s.Name, console, out)
}

// writeSpec writes the configuration of the container for runc.
func (s *System) writeSpec(name string) error {
	text, err := json.Marshal(spec(s.Name, name))
	return errors.Join(err, os.WriteFile(filepath.Join(s.dir, "config.json"), text, 0o600))
}
