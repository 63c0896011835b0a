package cli

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem"
)

// installed is what `skiff install` has made for a data directory; nil if it has made nothing.
type installed struct {
	record *install.Record
	system initsystem.System
}

// installedService returns the installation that uses a data directory, nil if there is none.
func installedService(dir string) (*installed, error) {
	record, err := install.ReadRecord("/")
	if err != nil || record == nil || record.DataDir != dir {
		return nil, err
	}
	return &installed{record, initsystem.Detect()}, nil
}

// stop stops the service for good.
func (i *installed) stop(ctx context.Context) error {
	if i == nil {
		return nil
	}
	return i.record.StopService(ctx, i.system)
}

// remove removes the stopped service with its files. It returns what it has left, for the user. A
// package is left to the package manager.
func (i *installed) remove(ctx context.Context) (notes []string, err error) {
	if i != nil {
		return i.record.Remove(ctx, i.system)
	}
	if note := install.PackageNote("/"); note != "" {
		notes = append(notes, note)
	}
	return notes, nil
}

// undoStart returns a function that removes what a first start in the data directory has created.
// As with `skiff uninstall`, volumes, backups and the user's files stay.
func undoStart(dir string) (func(context.Context) error, error) {
	_, err := os.Stat(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	r := remover{dir: dir, removeService: removeNetwork(dir), unused: true, keepDir: err == nil}
	if datadir.WasUsed(dir) { // it has a cluster, and has only lost its marker
		return func(context.Context) error { return nil }, nil
	}
	return func(ctx context.Context) error {
		if r.marker, err = datadir.ReadMarker(dir); err != nil {
			return err
		}
		left := leaveAfterStart(ctx, dir, r.marker)
		lock, err := takeOver(ctx, dir, nil)
		if err != nil {
			return err
		}
		defer lock.Close()
		return errors.Join(r.run(ctx), left)
	}, nil
}

// leaveAfterStart takes a box that has stopped out of the cluster that it may have joined. The error says
// what the cluster still has.
func leaveAfterStart(ctx context.Context, dir string, marker *datadir.Marker) error {
	leaving, err := planLeaving(ctx, dir, marker, false, true)
	if err != nil {
		return err
	}
	defer leaving.close()
	notes, err := leaving.run(ctx)
	for _, note := range notes {
		err = errors.Join(err, errors.New(note))
	}
	return err
}
