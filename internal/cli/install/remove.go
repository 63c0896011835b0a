package install

import (
	"context"
	"errors"
	"slices"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem"
)

// StopService stops the service, and keeps it from starting when the box boots.
func (r *Record) StopService(ctx context.Context, system initsystem.System) error {
	return errors.Join(stopService(ctx, system, r.Service(), r.path(r.DataDir)), system.SetEnabled(ctx, r.Service(), false))
}

// Remove removes everything that the installation has made: the stopped service, the program, the
// configuration, logs and directories. It returns what it has left, for the user.
func (r *Record) Remove(ctx context.Context, system initsystem.System) (notes []string, err error) {
	definition := system.Definition(r.Service())
	var errs []error
	for _, f := range definition.Files {
		if slices.Contains(r.Made, f.Path) {
			errs = append(errs, atomicfile.Remove(r.path(f.Path)))
		}
	}
	errs = append(errs, system.Reload(ctx, r.Service()))
	if r.Config != nil {
		if r.changedByUser(ConfigFile) {
			notes = append(notes, ConfigFile+" stays, because it existed before the installation, and has been changed since")
		} else {
			errs = append(errs, r.Config.restore(r.path(ConfigFile)))
		}
	}
	if note := PackageNote(r.root); note != "" {
		notes = append(notes, note)
	} else if !slices.Contains(r.Made, r.Program) {
		notes = append(notes, r.Program+" stays, because it existed before the installation")
	}
	if err := errors.Join(errs...); err != nil {
		return notes, err // with the record, for another try
	}
	former := r.Service() // the box may have had the other role
	if former.Role = datadir.Server; r.Role == datadir.Server {
		former.Role = datadir.Agent
	}
	return notes, removeMade(r.root, r.Made, append(definition.Logs, system.Definition(former).Logs...))
}
