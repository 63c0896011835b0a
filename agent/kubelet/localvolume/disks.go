package localvolume

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skiff/internal/files/atomicfile"
	"skiff/internal/host/mounts"
	"skiff/internal/protocol/volumeapi"
)

const (
	// mainDir is the default directory for volumes, in the data directory.
	mainDir = "volumes"
	// disksFile, in the data directory, is a disks as JSON. It is not in mainDir, which may be on a disk of its own.
	disksFile = "volumes.json"
	// formerDisksFile, in mainDir, is where earlier versions listed the other directories.
	formerDisksFile = ".other-directories"
)

// disks says in which directories a node has had volumes. Each of them has a markFile.
type disks struct {
	dataDir string
	// Node is the name of the node.
	Node string `json:"node"`
	// Main is true if mainDir is one of them. It has no path here, because the data directory can move.
	Main   bool        `json:"main,omitempty"`
	Others []directory `json:"others,omitempty"`
}

func readDisks(dataDir string) (*disks, error) {
	d := &disks{dataDir: dataDir}
	if err := atomicfile.ReadJSON(filepath.Join(dataDir, disksFile), d); err != nil {
		return nil, fmt.Errorf("%w; it tells which disks have volumes: check that all are mounted, then move it away", err)
	}
	former, err := os.ReadFile(d.main().join(formerDisksFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range strings.Lines(string(former)) {
		if dir := directory(strings.TrimSuffix(line, "\n")); !d.has(dir) {
			d.Others = append(d.Others, dir)
		}
	}
	return d, nil
}

func (d *disks) main() directory { return directory(filepath.Join(d.dataDir, mainDir)) }

func (d *disks) has(dir directory) bool {
	return dir == d.main() && d.Main || slices.Contains(d.Others, dir)
}

// check returns an error if the disk with a directory is missing. New volumes would end up on the disk
// below, those on the missing disk would count as deleted, and pods might get an old copy.
func (d *disks) check(dir directory) error {
	if err := mounts.CheckPresent(string(dir)); err != nil {
		return err
	}
	if d.has(dir) && !exists(dir.join(markFile)) {
		return fmt.Errorf("the volumes in %s are missing, its disk is probably not mounted, or a mount hides them: correct that or, to continue with an empty disk, create the file %s", dir, dir.join(markFile))
	}
	return nil
}

// checkUsable is like check, for a directory that is to get new volumes.
func (d *disks) checkUsable(dir directory) error {
	if err := d.check(dir); err != nil {
		return err
	}
	if dir != d.main() && !exists(string(dir)) {
		// Another node may have it.
		return volumeapi.Errorf(volumeapi.StatusRefused, "%s does not exist, its disk is probably not mounted: mount it, or create the directory", dir)
	}
	return nil
}

// use prepares a directory for volumes, and records that the node has used it.
func (d *disks) use(dir directory, node string) error {
	if err := d.checkUsable(dir); err != nil {
		return err
	}
	// The trash is made in advance, so that volumes can be deleted when the disk is full.
	if err := errors.Join(os.MkdirAll(dir.join(recordsDir), 0o700), os.MkdirAll(dir.join(trashDir), 0o700)); err != nil {
		return err
	}
	if d.has(dir) && d.Node == node {
		return nil
	}
	if err := atomicfile.WriteSync(dir.join(markFile), nil, 0o600); err != nil {
		return err
	}
	if d.Node = node; dir == d.main() {
		d.Main = true
	} else if !d.has(dir) {
		d.Others = append(d.Others, dir)
	}
	if err := atomicfile.WriteJSON(filepath.Join(d.dataDir, disksFile), d); err != nil {
		return err
	}
	return atomicfile.Remove(d.main().join(formerDisksFile))
}

// CheckMounted returns an error, with a line for each, if directories for volumes cannot be used because
// their disks are missing: the one in the data directory, and the others.
func CheckMounted(dataDir string, others []string) error {
	d, err := readDisks(dataDir)
	if err != nil {
		return err
	}
	errs := []error{d.checkUsable(d.main())}
	for _, dir := range others {
		errs = append(errs, d.checkUsable(directory(filepath.Clean(dir))))
	}
	return errors.Join(errs...)
}
