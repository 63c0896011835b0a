package confdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"skiff/runtime/cni"
)

// Multus and the plugins of service meshes build on the configuration that they find in the shared directory. The built-in one is
// only published there for them, because other runtimes on the box would take it for theirs.

func (d Dirs) copies() Copies    { return Copies(filepath.Join(filepath.Dir(d.Own), "published.json")) }
func (d Dirs) ownFile() string   { return filepath.Join(d.Own, cni.ConfigFile) }
func (d Dirs) published() string { return filepath.Join(d.Shared, cni.ConfigFile) }

// IsPublished reports whether Publish has been called, and the file is still there.
func (d Dirs) IsPublished() bool {
	_, err := os.Stat(d.published())
	return err == nil && slices.Contains(d.copies().Paths(), d.published())
}

// Publish copies the built-in configuration and plugin to the shared directories. It returns fs.ErrNotExist if there is no
// configuration yet.
func (d Dirs) Publish() error {
	if _, err := os.Stat(d.ownFile()); err != nil {
		return err
	}
	if _, err := os.Stat(d.published()); err == nil && !d.IsPublished() && !haveSameName(d.published(), d.ownFile()) {
		return fmt.Errorf("%s belongs to a node with another data directory", d.published())
	}
	if err := d.copies().Plugin(filepath.Join(d.Bin[0], cni.PluginType), filepath.Join(d.Bin[1], cni.PluginType)); err != nil {
		return err
	}
	return d.Update()
}

// Update passes changes of the built-in plugin's settings on to the published configuration.
func (d Dirs) Update() error { return d.copies().Config(d.ownFile(), d.published()) }

func haveSameName(a, b string) bool {
	one, errA := read(a)
	two, errB := read(b)
	return errA == nil && errB == nil && one.Name == two.Name
}

// Unpublish removes the copies. It only needs d.Own.
func (d Dirs) Unpublish() error { return d.copies().Remove() }

// Withdraw removes the built-in configuration. One with chained plugins stays in d.Own, for a return to the built-in network.
func (d Dirs) Withdraw() error {
	if list, err := read(d.ownFile()); err == nil && len(list.Plugins) == 1 {
		if err := os.Remove(d.ownFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return d.Unpublish()
}
