package external

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/containernetworking/cni/libcni"
	"github.com/containernetworking/cni/pkg/invoke"

	"skiff/internal/files/atomicfile"
	"skiff/internal/programs"
	"skiff/runtime/cni"
	"skiff/runtime/cni/confdir"
	"skiff/runtime/containerd"
)

// network keeps copies of Skiff's network configuration and CNI plugin in the runtime's directories.
type network struct {
	dataDir string
	// stage returns the path of the plugin.
	stage  func() (string, error)
	copies confdir.Copies
	// markInstalled closes installed.
	installed     chan struct{}
	markInstalled func()
	// plugin is the copy that this process has found or made to be of its version.
	plugin string
	// other is the file that the runtime uses in place of Skiff's.
	other string
}

func copiesOf(dataDir string) confdir.Copies {
	return confdir.Copies(filepath.Join(dataDir, "cni", "installed.json"))
}

func newNetwork(dataDir string) *network {
	n := &network{dataDir: dataDir, copies: copiesOf(dataDir), installed: make(chan struct{}), stage: func() (string, error) { return stagePlugin(dataDir) }}
	n.markInstalled = sync.OnceFunc(func() { close(n.installed) })
	if len(n.copies.Paths()) > 0 {
		n.markInstalled()
	}
	return n
}

func stagePlugin(dataDir string) (string, error) {
	path, err := programs.OnDemand(dataDir, programs.CNI)()
	if err == nil {
		_ = programs.Prune(filepath.Join(dataDir, "bin"), filepath.Dir(path), containerd.LayoutFor(dataDir).InUse) // the next start tries again
	}
	return path, err
}

// sync makes the copies match the data directory. A runtime that has another network keeps it: its pods must not change
// networks because Skiff was installed or upgraded.
func (n *network) sync(s settings, hasNetwork bool) error {
	n.other = ""
	source, own, made := cni.ConfigPath(containerd.CNIConfDir(n.dataDir)), cni.ConfigPath(s.confDir), n.copies.Paths()
	if _, err := os.Stat(source); errors.Is(err, fs.ErrNotExist) { // the node has no addresses for pods, or does not use Skiff's network
		if slices.Contains(made, own) {
			return atomicfile.Remove(own)
		}
		return nil
	}
	files, err := libcni.ConfFiles(s.confDir, []string{".conf", ".conflist", ".json"})
	if err != nil {
		return err
	}
	if len(files) > 0 && !usesSkiff(slices.Min(files), own) {
		n.other = slices.Min(files)
	}
	if !slices.Contains(files, own) && (n.other != "" || hasNetwork && len(made) == 0) {
		return nil
	}
	if err := n.install(s.binDirs[0], source, own); err != nil {
		return fmt.Errorf("cannot give the runtime Skiff's pod network: %w", err)
	}
	if _, err := invoke.FindInPath("loopback", s.binDirs); err != nil && s.needsLoopback {
		return fmt.Errorf("containerd needs the CNI plugin loopback in %s: install the standard plugins, on Debian containernetworking-plugins", strings.Join(s.binDirs, " or "))
	}
	return nil
}

// usesSkiff reports whether a configuration is Skiff's own, or delegates to it, as that of Multus does.
func usesSkiff(file, own string) bool {
	data, _ := os.ReadFile(file) // the runtime reports the error
	return file == own || bytes.Contains(data, []byte(cni.PluginType)) || bytes.Contains(data, []byte(filepath.Base(own)))
}

// install copies the plugin first, because the runtime starts pods as soon as it sees the configuration.
func (n *network) install(binDir, source, config string) error {
	plugin := filepath.Join(binDir, cni.PluginType)
	if _, err := os.Stat(plugin); err != nil || plugin != n.plugin {
		staged, err := n.stage()
		if err != nil {
			return err
		}
		if err := n.copies.Plugin(staged, plugin); err != nil {
			return err
		}
		n.plugin = plugin
	}
	n.markInstalled()
	return n.copies.Config(source, config)
}

// Remove removes what the node of a data directory has put into the directories of a runtime, if anything.
func Remove(dataDir string) error { return copiesOf(dataDir).Remove() }
