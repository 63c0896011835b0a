package install

import (
	"context"
	"errors"
	"slices"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem"
)

// Pause stops the service until it is started again, or the box boots.
func (r *Record) Pause(ctx context.Context, system initsystem.System) error {
	return stopService(ctx, system, r.Service(), r.path(r.DataDir))
}

// followRole replaces the installed service with that of the other role, if the data directory has
// changed to this role. That is not undone if the installation fails, because the former service cannot
// run any more. At each step, one of the two starts when the box boots, and the next call does the rest.
func (i *installation) followRole(ctx context.Context) error {
	r, err := ReadRecord(i.Root)
	if err != nil || r == nil || r.Role == i.Role || r.DataDir != i.DataDir {
		return err
	}
	if m, err := datadir.ReadMarker(i.path(i.DataDir)); err != nil || m == nil || m.ServedBy() != i.Role {
		return err
	}
	former, next := r.Service(), r.Service()
	next.Role = i.Role
	if err := r.Pause(ctx, i.System); err != nil {
		return err
	}
	if err := i.addService(ctx, r, next); err != nil {
		return err
	}
	if err := i.System.SetEnabled(ctx, former, false); err != nil {
		return err
	}
	var errs []error
	for _, f := range i.System.Definition(former).Files {
		if r.changedByUser(f.Path) {
			i.show.Note(f.Path + " stays, because you have changed it; the service is now " + next.Name() + ", which lacks these changes")
		} else if slices.Contains(r.Made, f.Path) {
			errs = append(errs, atomicfile.Remove(i.path(f.Path)))
		}
	}
	if err := errors.Join(append(errs, i.System.Reload(ctx, former))...); err != nil {
		return err
	}
	r.Role = i.Role
	return r.write()
}

// addService registers a second service of the installation r.
func (i *installation) addService(ctx context.Context, r *Record, s initsystem.Service) error {
	definition := i.System.Definition(s)
	if packageRemoval(i.Root) != "" {
		definition.Files = nil // the package has both
	}
	if err := r.owns(i.Root, definition.Files); err != nil {
		return err
	}
	files := slices.DeleteFunc(definition.Files, func(f initsystem.File) bool { return r.changedByUser(f.Path) })
	if r.Written == nil {
		r.Written = map[string]string{}
	}
	paths := definition.Logs
	for _, f := range files {
		paths, r.Written[f.Path] = append(paths, f.Path), hash(f.Content)
	}
	r.Made = append(r.Made, missing(i.Root, r.Made, paths)...)
	if err := r.write(); err != nil {
		return err
	}
	for _, f := range files {
		if err := writeFile(i.path(f.Path), f.Content, f.Mode); err != nil {
			return err
		}
	}
	if err := i.System.Reload(ctx, s); err != nil {
		return err
	}
	return i.System.SetEnabled(ctx, s, !i.NoEnable)
}
