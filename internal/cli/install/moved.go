package install

import (
	"fmt"

	"skiff/internal/files/datadir"
)

// CheckDataDir returns an error unless dataDir is the installation's data directory, or what that was moved or copied
// to. r is nil if there is no installation.
func (r *Record) CheckDataDir(dataDir string) error {
	if r == nil || r.DataDir == dataDir {
		return nil
	}
	if err := datadir.CheckDisks(r.path(dataDir)); err != nil {
		return err
	}
	const how = "run `skiff killall`, copy it with `rsync -aHAX --numeric-ids %[1]s/ %[2]s/`, and try again"
	moved, err := datadir.ReadMarker(r.path(dataDir))
	if err != nil {
		return err
	}
	old, _ := datadir.ReadMarker(r.path(r.DataDir)) // its disk may be broken
	switch {
	case moved == nil:
		return fmt.Errorf("skiff is installed with the data directory %[1]s, and %[2]s has no copy of it: to move it to an empty directory, "+how, r.DataDir, dataDir)
	case old == nil || datadir.PlaceOf(r.path(r.DataDir)).Real == datadir.PlaceOf(r.path(dataDir)).Real:
		return nil
	case old.Node != moved.Node || old.Authority != moved.Authority:
		return fmt.Errorf("skiff is installed with the data directory %s, and %s belongs to another node or cluster: leave out --data-dir", r.DataDir, dataDir)
	}
	if owner, _ := datadir.OwnerOf(r.path(r.DataDir)); owner != nil {
		return fmt.Errorf("%[1]s is still in use, so its copy is out of date: "+how, r.DataDir, dataDir)
	}
	return nil
}

// FollowMove makes the installation of the data directory from, if there is one, that of the directory to.
func FollowMove(root, from, to string) error {
	r, err := ReadRecord(root)
	if err != nil || r == nil || r.DataDir != from || from == to {
		return err
	}
	r.DataDir = to
	return r.write()
}
