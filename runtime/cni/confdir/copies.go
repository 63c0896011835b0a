package confdir

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/runtime/cni"
)

// Copies is the path of a file that lists the copies of the built-in configuration and plugin in other programs'
// directories, and the directories that were created for them. They are not links, because runtimes only watch their own
// directory, and pods that mount it could not follow.
type Copies string

// Paths returns the list, outer directories first.
func (c Copies) Paths() (paths []string) {
	if atomicfile.ReadJSON(string(c), &paths) == nil {
		return paths
	}
	var earlier struct{ Config, Plugin string } // the form of an earlier version
	if atomicfile.ReadJSON(string(c), &earlier) != nil || earlier.Config == "" || earlier.Plugin == "" {
		return nil
	}
	return []string{earlier.Plugin, earlier.Config}
}

// record notes a file before it is created.
func (c Copies) record(path string) error {
	paths := c.Paths()
	if slices.Contains(paths, path) {
		return nil
	}
	return atomicfile.WriteJSON(string(c), slices.Concat(paths, datadir.MissingParents(path), []string{path}))
}

// Plugin copies an executable, unless the copy is up to date.
func (c Copies) Plugin(from, to string) error {
	program, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := c.record(to); err != nil {
		return err
	}
	if have, _ := os.ReadFile(to); bytes.Equal(have, program) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return atomicfile.WriteSync(to, program, 0o755)
}

// Config copies a configuration list. Plugins that were chained into the copy stay.
func (c Copies) Config(from, to string) error {
	list, err := os.ReadFile(from)
	if err == nil {
		err = c.record(to)
	}
	if err == nil {
		_, err = cni.WriteList(to, list)
	}
	return err
}

// Remove removes the copies, and their directories if these are empty.
func (c Copies) Remove() error {
	if err := datadir.RemoveExternal(c.Paths()); err != nil {
		return fmt.Errorf("remove the copies of the pod network: %w", err)
	}
	return atomicfile.Remove(string(c))
}
