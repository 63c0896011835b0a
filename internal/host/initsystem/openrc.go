package initsystem

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
)

// openRC uses OpenRC's commands, which are its interface.
type openRC struct{}

func (openRC) Name() string { return "OpenRC" }

// The commands of OpenRC. They are not in every user's PATH.
const (
	rcService = "/sbin/rc-service"
	rcUpdate  = "/sbin/rc-update"
)

// runlevel is the runlevel that services of users belong to.
const runlevel = "default"

func initScript(s Service) string { return path.Join("/etc/init.d", s.Name()) }

func (openRC) Definition(s Service) Definition {
	return Definition{
		Files:        []File{s.file("openrc/skiff", initScript(s), 0o755)},
		Logs:         []string{logFile(s)},
		StartCommand: "rc-service " + s.Name() + " start", StopCommand: "rc-service " + s.Name() + " stop", ShowLog: showOpenRCLog(s.Name(), logFile(s)),
	}
}

// showOpenRCLog returns the command that shows the log of a service. Only old versions of OpenRC write it
// to a file of its own; see the script.
func showOpenRCLog(service, own string) string {
	if _, err := os.Stat(own); err == nil {
		return "cat " + own
	}
	return "grep " + service + " /var/log/messages"
}

// Reload does nothing, because OpenRC reads a script when it runs it.
func (openRC) Reload(context.Context, Service) error { return nil }

func (o openRC) SetEnabled(ctx context.Context, s Service, enabled bool) error {
	is, err := o.enabled(s)
	if err != nil || is == enabled {
		return err
	}
	if enabled {
		return must(ctx, rcUpdate, "add", s.Name(), runlevel)
	}
	return must(ctx, rcUpdate, "del", s.Name(), runlevel)
}

func (openRC) enabled(s Service) (bool, error) {
	_, err := os.Lstat(path.Join("/etc/runlevels", runlevel, s.Name()))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (openRC) Start(ctx context.Context, s Service) error {
	return must(ctx, rcService, s.Name(), "start")
}

func (o openRC) Stop(ctx context.Context, s Service) error {
	if is, err := o.Status(ctx, s); err != nil || !is.Running {
		return err
	}
	return must(ctx, rcService, s.Name(), "stop")
}

func (o openRC) Status(ctx context.Context, s Service) (Status, error) {
	enabled, err := o.enabled(s)
	if err != nil {
		return Status{}, err
	}
	if _, err := os.Stat(initScript(s)); errors.Is(err, fs.ErrNotExist) {
		return Status{Enabled: enabled}, nil
	}
	code, _, err := run(ctx, rcService, s.Name(), "status")
	// 3 is stopped. All others need a stop, even if the supervisor has given up.
	return Status{Enabled: enabled, Running: err == nil && code != 3}, err
}
