package host

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"skiff/internal/files/datadir"
	"skiff/runtime/instance"
)

// prefix is the prefix of the names of all directories and namespaces that this package creates.
const prefix = "ske-"

// place is a directory and the network namespace with the same name. The process that created the
// directory locks it for as long as it runs, which shows others that it is in use.
type place struct {
	name, dir string
	lock      *os.File
	// view is nil if the host uses the machine's mounts.
	view *view
}

func newPlace(t testing.TB) *place {
	t.Helper()
	for {
		dir, err := os.MkdirTemp("", prefix)
		if err != nil {
			t.Fatal(err)
		}
		p, err := lockPlace(dir)
		if errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, os.ErrNotExist) {
			continue // another process has removed it as a leftover
		}
		if err == nil {
			err = p.makeNamespace()
		}
		if err != nil {
			os.RemoveAll(dir)
			t.Fatalf("create a host: %v", err)
		}
		return p
	}
}

// lockPlace locks a directory that no running process uses.
func lockPlace(dir string) (*place, error) {
	lock, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		lock.Close()
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	return &place{name: filepath.Base(dir), dir: dir, lock: lock}, nil
}

func (p *place) dataDir() string    { return filepath.Join(p.dir, "data") }
func (p *place) kubeconfig() string { return filepath.Join(p.dir, "kubeconfig.yaml") }
func (p *place) configFile() string { return filepath.Join(p.dir, "config.yaml") }

// writeConfig writes skiff's configuration file.
func (p *place) writeConfig(nodeName string) error {
	text := fmt.Sprintf("data-dir: %s\nwrite-kubeconfig: %s\nnode-name: %s\n", p.dataDir(), p.kubeconfig(), nodeName)
	return errors.Join(os.WriteFile(p.configFile(), []byte(text), 0o600), os.MkdirAll(p.home(), 0o700))
}

// home returns the home directory of commands on the host, where kubectl stores files.
func (p *place) home() string { return filepath.Join(p.dir, "home") }

// environ returns this process's environment without variables that affect skiff or kubectl.
func (p *place) environ() []string {
	env := []string{"HOME=" + p.home(), "SKIFF_CONFIG=" + p.configFile()}
	for _, e := range os.Environ() {
		name, _, _ := strings.Cut(e, "=")
		switch {
		case strings.HasPrefix(name, "SKIFF_"), name == "HOME", name == "KUBECONFIG", name == "NOTIFY_SOCKET", name == "WATCHDOG_USEC":
		default:
			env = append(env, e)
		}
	}
	return env
}

// installed reports whether a server or an agent has used the data directory, or has at least
// published that it cannot.
func (p *place) installed() bool {
	if volumes, _ := filepath.Glob(filepath.Join(p.dataDir(), "volumes", "*_*")); len(volumes) > 0 || len(datadir.Saved(p.dataDir())) > 0 {
		return true // an uninstall has kept them
	}
	for _, path := range []string{filepath.Join(p.dataDir(), "version"), filepath.Join(p.dataDir(), datadir.VolumesFile), instance.Of(p.dataDir()).RunDir()} {
		if _, err := os.Stat(path); err == nil {
			return true
		}
	}
	return false
}

// uninstall removes everything that skiff has created. The other servers of the cluster may be gone
// already.
func (p *place) uninstall(binary string) error {
	cmd := exec.Command("nsenter", p.enter(binary, "uninstall", "--yes", "--force", "--delete-data")...)
	cmd.Env = p.environ()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("skiff uninstall: %w\n%s", err, out)
	}
	return nil
}

// enter returns the command line for nsenter(1) that runs a command in the namespaces. The `ip
// netns exec` of iproute2 is not suitable, because it hides the cgroups.
func (p *place) enter(name string, args ...string) []string {
	command := append([]string{"--", name}, args...)
	if p.view != nil {
		command = append([]string{"--mount=" + p.view.proc("ns/mnt")}, command...)
	}
	return append([]string{"--net=" + p.namespacePath()}, command...)
}

// mounts returns the mount points that match a filter, as seen from the host.
func (p *place) mounts(filter mountinfo.FilterFunc) ([]*mountinfo.Info, error) {
	if p.view != nil {
		return p.view.mounts(filter)
	}
	return mountinfo.GetMounts(filter)
}

// setResolvConf creates a mount namespace for the host with that resolver configuration.
func (p *place) setResolvConf(text string) (err error) {
	path := filepath.Join(p.dir, "resolv.conf")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		return err
	}
	p.view, err = newView(path)
	return err
}

// mountDataDir mounts a small file system on the data directory. If kind is "", it is in memory.
func (p *place) mountDataDir(size int64, kind string) error {
	if err := os.Mkdir(p.dataDir(), 0o700); err != nil {
		return err
	}
	if kind != "" {
		const script = `truncate -s "$1" "$3.img" && "mkfs.$2" -q $4 "$3.img" && mount -o loop "$3.img" "$3" && chmod 700 "$3"`
		// Otherwise the kernel would go on initializing the file system, and Host.DiskWrites would count that.
		options := map[string]string{"ext4": "-E lazy_itable_init=0"}[kind]
		if out, err := exec.Command("sh", "-c", script, "sh", fmt.Sprint(size), kind, p.dataDir(), options).CombinedOutput(); err != nil {
			return fmt.Errorf("mount a disk for %s: %w\n%s", p.dataDir(), err, out)
		}
		return nil
	}
	if err := unix.Mount("skiff-test", p.dataDir(), "tmpfs", 0, fmt.Sprintf("size=%d,mode=700", size)); err != nil {
		return fmt.Errorf("mount a disk for %s: %w", p.dataDir(), err)
	}
	return nil
}

func (p *place) remove() error {
	defer p.lock.Close()
	var ended error
	if p.view != nil {
		ended = p.view.end()
	}
	if err := unix.Unmount(p.dataDir(), 0); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return errors.Join(ended, fmt.Errorf("unmount %s: %w", p.dataDir(), err))
	}
	return errors.Join(ended, p.removeMemoryCgroup(), p.deleteNamespace(), os.RemoveAll(p.dir))
}

var sweep sync.Once

// sweepOnce removes what killed test runs have left behind.
func sweepOnce(t testing.TB, binary string) {
	sweep.Do(func() { removeAllDead(t, binary) })
}

func removeAllDead(t testing.TB, binary string) {
	dirs, err := filepath.Glob(filepath.Join(os.TempDir(), prefix+"*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range dirs {
		p, err := lockPlace(dir)
		if err != nil {
			continue // its process is running
		}
		t.Logf("removing %s, which an earlier run left behind", dir)
		if err := p.removeDead(binary); err != nil {
			t.Logf("cannot remove all of it: %v", err)
		}
	}
}

// removeDead stops everything on the host of a dead process, and removes it.
func (p *place) removeDead(binary string) error {
	in := instance.Of(p.dataDir())
	errs := []error{p.killAll(in)}
	if p.installed() {
		errs = append(errs, p.uninstall(binary))
	}
	// Cgroups also have to be removed here, because programs other than skiff have no uninstall
	// command.
	return errors.Join(append(errs, removeCgroups(in), p.remove())...)
}
