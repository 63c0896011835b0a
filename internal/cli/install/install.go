package install

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem"
	"skiff/internal/host/runstate"
	"skiff/internal/version"
	"skiff/runtime/instance"
)

// Options say what to install.
type Options struct {
	// Role is what the service runs, and DataDir its data directory.
	Role    datadir.Role
	DataDir string
	// Settings are written to the configuration file. The others in it stay.
	Settings []Setting
	// Executable is the program to install.
	Executable string
	// BinDir is the directory for the program, "" for the first usual one that can be written to.
	BinDir string
	// NoStart leaves the service stopped, or the running version running. NoEnable does not start it
	// when the box boots.
	NoStart, NoEnable bool
	System            initsystem.System
	// Source is where this release comes from, zero if that is unknown.
	Source Source
	// UndoStart removes everything that a server or an agent has created for a data directory that was
	// not in use before.
	UndoStart func(context.Context) error
	// Root is the directory in which all paths are, "/" except in tests.
	Root string
	// Patience is how long the start may go without progress, and Slow how long before the user is told; 0 for the defaults.
	Patience, Slow time.Duration
}

// Result describes a successful installation.
type Result struct {
	// Program is the path of the installed program.
	Program string
	// Definition describes the service.
	Definition initsystem.Definition
	// Upgraded is set if there was an installation before.
	Upgraded bool
	// Source is where the next box can get skiff, zero if that is unknown.
	Source Source
	// State is the state of the process, which is ready; nil if it was not started.
	State *runstate.State
}

// installation is the work of one Run.
type installation struct {
	Options
	show Progress
	// service is what is installed, and files are its files. was is its state before.
	service initsystem.Service
	files   []initsystem.File
	was     initsystem.Status
	// before is the record of the last installation, nil if there is none, and record the new one.
	before *Record
	record Record
	// program and config are the new content of these files.
	program program
	config  config
	// outdated is set if a process runs that differs from what is to be installed, and started once the
	// new one has been started.
	outdated, started bool
	// packaged is set if the program and the service's files belong to a package.
	packaged bool
	// marker is the data directory's marker before, nil if the directory was not in use.
	marker *datadir.Marker
	// replaced are the files of the service that were written.
	replaced []replaced
	state    *runstate.State
}

// Run installs Skiff, or upgrades it. If it returns an error, the box is as it was before.
func Run(ctx context.Context, o Options, show Progress) (*Result, error) {
	i := &installation{Options: o, show: show}
	if err := i.followRole(ctx); err != nil {
		return nil, err
	}
	if err := i.prepare(ctx); err != nil {
		return nil, err
	}
	if err := run(ctx, i.steps(), show); err != nil {
		return nil, err
	}
	return &Result{
		Program: i.service.Program, Definition: i.System.Definition(i.service), Upgraded: i.before != nil, Source: i.record.Source, State: i.state,
	}, nil
}

// steps returns the steps of the installation in their order. A running version is stopped as late
// as possible.
func (i *installation) steps() []step {
	steps := []step{{"", i.writeRecord, i.restoreRecord}}
	if !i.program.unchanged {
		steps = append(steps, step{"copy skiff to " + i.service.Program, i.copyProgram, i.removeCopy})
	}
	if i.restarts() {
		steps = append(steps, step{"stop the running version", i.stop, i.startAgain})
	}
	steps = append(steps,
		step{"", i.replaceProgram, i.restoreProgram},
		step{"", i.writeConfig, i.restoreConfig},
		step{"register the service with " + i.System.Name(), i.register, i.restoreService},
	)
	if !i.NoStart {
		steps = append(steps,
			step{"", i.start, i.stopNew},
			step{"start", i.awaitReady, nil},
			step{"", i.forgetToken, nil},
		)
	}
	return append(steps, step{"", i.removeBackup, nil})
}

// restarts reports whether a version that runs has to be replaced.
func (i *installation) restarts() bool { return !i.NoStart && i.outdated }

// isOutdated reports whether a process runs that differs from what is to be installed.
func (i *installation) isOutdated() bool {
	if !i.was.Running {
		return false
	}
	s, err := runstate.Read(i.runDir())
	return err != nil || s == nil || s.Version != version.Skiff || !i.program.unchanged || !i.config.unchanged() || i.config.editedSince(s) ||
		i.before == nil || i.before.Outdated || !i.before.sameFiles(i.files)
}

// path returns where a path of the box is.
func (i *installation) path(p string) string { return filepath.Join(i.Root, p) }

// runDir returns the directory in which the process publishes its state.
func (i *installation) runDir() string { return i.path(instance.Of(i.DataDir).RunDir()) }

// prepare finds out what to do, and returns an error if that is not possible. It changes nothing.
func (i *installation) prepare(ctx context.Context) (err error) {
	if i.before, err = ReadRecord(i.Root); err != nil {
		return err
	}
	if err := i.before.accepts(i.Role, i.DataDir); err != nil {
		return err
	}
	if i.marker, err = datadir.ReadMarker(i.path(i.DataDir)); err != nil {
		return err
	}
	if removal := packageRemoval(i.Root); removal != "" {
		err = i.usePackage(removal)
	} else {
		err = i.program.choose(i)
	}
	if err != nil {
		return err
	}
	i.service = initsystem.Service{Role: i.Role, Program: i.program.path, DataDir: i.DataDir}
	if !i.packaged {
		i.files = i.System.Definition(i.service).Files
	}
	if err := i.before.owns(i.Root, i.files); err != nil {
		return err
	}
	if i.was, err = i.System.Status(ctx, i.service); err != nil {
		return err
	}
	if err := i.mayTakeOver(); err != nil {
		return err
	}
	if err := i.config.read(i.path(ConfigFile), i.Settings); err != nil {
		return err
	}
	i.outdated = i.isOutdated()
	return nil
}

// mayTakeOver returns an error if a process that is not the service uses the data directory.
func (i *installation) mayTakeOver() error {
	owner, err := datadir.OwnerOf(i.path(i.DataDir))
	if err != nil || owner == nil || i.was.Running {
		return err
	}
	return fmt.Errorf("%s is in use by %s: stop it first; its containers keep running, and the service takes them over", i.DataDir, owner)
}
