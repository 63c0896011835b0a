// Package confdir decides which CNI configuration a node's pods get, and says why there is none
// (docs/internals/adr/0077-another-pod-network.md).
package confdir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containernetworking/cni/libcni"
	"github.com/containernetworking/cni/pkg/invoke"

	"skiff/runtime/cni"
)

// Dirs are the directories of a node's configurations and plugins.
type Dirs struct {
	// Own has the configuration of the built-in network, and Shared, such as /etc/cni/net.d, those of other programs.
	Own, Shared string
	// Bin has the directory of the built-in plugin, and then those of others.
	Bin []string
}

// Choice is the configuration for new pods.
type Choice struct {
	File string
	// List is a configuration list with all its plugins, and Types has their types.
	List  []byte
	Types []string
	// Ignored are the files of other pod networks.
	Ignored []string
}

// Choose returns the configuration of the built-in network or, if other is set, the first one in Shared. Its errors have one
// line, and come with Choice.Ignored.
func (d Dirs) Choose(other bool) (c Choice, err error) {
	shared, err := filesIn(d.Shared)
	if err != nil && other {
		return c, fmt.Errorf("read the network configurations: %w", err)
	}
	shared = slices.DeleteFunc(shared, func(file string) bool { return filepath.Base(file) == cni.ConfigFile || isForEngine(file) })
	if other {
		if len(shared) == 0 {
			return c, fmt.Errorf("the cluster runs with --disable pod-network, and %s has no network configuration yet", d.Shared)
		}
		c.File, c.Ignored = shared[0], shared[1:]
	} else if c.File, c.Ignored, err = d.builtIn(shared); err != nil {
		return c, err
	}
	if err := c.load(d.Bin); err != nil {
		return c, fmt.Errorf("the network configuration %s %s", c.File, strings.ReplaceAll(err.Error(), "\n", " "))
	}
	if other && len(c.Ignored) > 0 && strings.HasPrefix(c.Types[0], "multus") {
		c.Ignored = c.Ignored[1:] // its default network
	}
	return c, nil
}

// builtIn returns the file for the built-in network, and those of shared that have nothing to do with it.
func (d Dirs) builtIn(shared []string) (file string, ignored []string, err error) {
	own, err := filesIn(d.Own)
	if err != nil || len(own) == 0 {
		return "", shared, errors.Join(errors.New("cni plugin not initialized"), err)
	}
	// An administrator can replace the network of one node with a file whose name sorts first.
	if filepath.Base(own[0]) != cni.ConfigFile || !d.IsPublished() {
		return own[0], shared, nil
	}
	file = d.published()
	for _, f := range shared {
		if !wrapsBuiltIn(f) {
			ignored = append(ignored, f)
		} else if f < file {
			file = f
		}
	}
	return file, ignored, nil
}

func filesIn(dir string) ([]string, error) {
	return libcni.ConfFiles(dir, []string{".conf", ".conflist", ".json"}) // sorted
}

// isForEngine reports whether a file comes with a container engine on the box, whose network ends there.
func isForEngine(file string) bool {
	return slices.ContainsFunc([]string{"podman", "nerdctl"}, func(engine string) bool { return strings.Contains(filepath.Base(file), engine) })
}

// wrapsBuiltIn reports whether a configuration refers to the built-in one or contains it, as that of Multus does.
func wrapsBuiltIn(file string) bool {
	data, _ := os.ReadFile(file) // then it does not
	return bytes.Contains(data, []byte(cni.ConfigFile)) || bytes.Contains(data, []byte(cni.PluginType))
}

// load reads c.File. Its error completes a sentence about that file.
func (c *Choice) load(binDirs []string) error {
	list, err := read(c.File)
	var fields map[string]any
	if err == nil {
		err = json.Unmarshal(list.Bytes, &fields)
	}
	if err != nil {
		return fmt.Errorf("is invalid: fix or remove it (%w)", err)
	}
	var plugins []json.RawMessage
	for _, p := range list.Plugins {
		for _, name := range []string{p.Network.Type, p.Network.IPAM.Type} {
			if _, err := invoke.FindInPath(name, binDirs); err != nil && name != "" {
				return fmt.Errorf("needs the plugin %q, which is not in %s: install it there, or remove its entry or the file", name, strings.Join(binDirs[1:], " or "))
			}
		}
		plugins, c.Types = append(plugins, p.Bytes), append(c.Types, p.Network.Type)
	}
	fields["plugins"] = plugins // some may come from files of their own
	c.List, err = json.Marshal(fields)
	return err
}

// read reads a list of plugins or, in the format before CNI 0.3, a single one.
func read(file string) (*libcni.NetworkConfigList, error) {
	if filepath.Ext(file) == ".conflist" {
		return libcni.NetworkConfFromFile(file)
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	p, err := libcni.NetworkPluginConfFromBytes(data)
	if err != nil {
		return nil, err
	}
	data, err = json.Marshal(map[string]any{"name": p.Network.Name, "cniVersion": p.Network.CNIVersion, "plugins": []json.RawMessage{p.Bytes}})
	if err != nil {
		return nil, err
	}
	return libcni.NetworkConfFromBytes(data)
}
