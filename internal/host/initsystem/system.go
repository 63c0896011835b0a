package initsystem

import (
	"context"
	"io/fs"

	"skiff/internal/files/datadir"
)

// Service is Skiff as a service.
type Service struct {
	// Role is what the service runs: `skiff server` or `skiff agent`.
	Role datadir.Role
	// Program is the absolute path of the executable.
	Program string
	// DataDir is the data directory that the service uses.
	DataDir string
	// Other, instead of all that, is the name of another program's service, which systemd and OpenRC can start, stop and enable.
	Other string
}

// Name returns the name of the service: Other, skiff or skiff-agent.
func (s Service) Name() string {
	if s.Other != "" {
		return s.Other
	}
	if s.Role == datadir.Agent {
		return "skiff-agent"
	}
	return "skiff"
}

// System is an init system.
//
//	files written ─ Reload ─ SetEnabled(true) ─ Start ─ … ─ Stop ─ SetEnabled(false) ─ files deleted ─ Reload
//
// Every method can be called again, and then changes nothing.
type System interface {
	// Name returns the name of the init system.
	Name() string
	// Definition returns what defines the service.
	Definition(Service) Definition
	// Reload makes the init system notice that the service's files were written or deleted.
	Reload(context.Context, Service) error
	// SetEnabled sets whether the service starts when the box boots. It does not start or stop it.
	SetEnabled(context.Context, Service, bool) error
	// Start starts the service, and does not wait until it is ready.
	Start(context.Context, Service) error
	// Stop stops the service. Its containers keep running. It may return before the process has
	// exited.
	Stop(context.Context, Service) error
	// Status returns the state of the service, which may not exist.
	Status(context.Context, Service) (Status, error)
}

// Definition describes a service on disk.
type Definition struct {
	Files []File
	// Logs are the files and directories that the service logs to, if they are its own.
	Logs []string
	// StartCommand and StopCommand are the commands that start and stop the service, and ShowLog is
	// the one that shows its log. StopCommand is "" without an init system.
	StartCommand, StopCommand, ShowLog string
	// AtBoot is the command that starts the service at boot, "" if the init system does that.
	AtBoot string
}

// File is a file to write.
type File struct {
	Path    string
	Mode    fs.FileMode
	Content []byte
}

// Status is the state of a service.
type Status struct {
	// Enabled is set if the service starts when the box boots.
	Enabled bool
	// Running is set if the service runs, or if the init system is about to restart it.
	Running bool
	// Restarting is set while it does not run, because the last process has failed. Only systemd
	// tells.
	Restarting bool
}
