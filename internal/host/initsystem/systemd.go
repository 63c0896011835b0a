package initsystem

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"
)

// systemd talks to the manager over its private socket, which needs root, but no D-Bus daemon.
type systemd struct{}

func (systemd) Name() string { return "systemd" }

func unit(s Service) string { return s.Name() + ".service" }

func (systemd) Definition(s Service) Definition {
	file := s.file("systemd/"+unit(s), path.Join("/etc/systemd/system", unit(s)), 0o644)
	file.Content = bytes.Replace(file.Content, []byte(mountsFor+dataDir), []byte(mountsFor+quoted(s.DataDir)), 1)
	return Definition{
		Files:        []File{file},
		StartCommand: "systemctl start " + s.Name(), StopCommand: "systemctl stop " + s.Name(), ShowLog: "journalctl -u " + s.Name(),
	}
}

// mountsFor is the setting with the directory whose disks have to be mounted first.
const mountsFor = "RequiresMountsFor="

// quoted returns a path as a single word in a unit.
func quoted(path string) string {
	path = strings.ReplaceAll(path, "%", "%%")
	if strings.ContainsAny(path, " \t'") {
		return `"` + path + `"`
	}
	return path
}

func (systemd) Reload(ctx context.Context, s Service) error {
	return withManager(ctx, "reload", s, func(m *dbus.Conn) error {
		if err := m.ReloadContext(ctx); err != nil {
			return err
		}
		// Otherwise, systemd keeps listing a deleted unit that has failed.
		return ignoreNoSuchUnit(m.ResetFailedUnitContext(ctx, unit(s)))
	})
}

func (systemd) SetEnabled(ctx context.Context, s Service, enabled bool) error {
	if enabled {
		return withManager(ctx, "enable", s, func(m *dbus.Conn) error {
			_, changes, err := m.EnableUnitFilesContext(ctx, []string{unit(s)}, false, true)
			if err != nil || len(changes) == 0 {
				return err
			}
			return m.ReloadContext(ctx) // takes seconds on a busy box
		})
	}
	return withManager(ctx, "disable", s, func(m *dbus.Conn) error {
		_, err := m.DisableUnitFilesContext(ctx, []string{unit(s)}, false)
		return errors.Join(ignoreNoSuchUnit(err), m.ReloadContext(ctx))
	})
}

func (systemd) Start(ctx context.Context, s Service) error {
	return withManager(ctx, "start", s, func(m *dbus.Conn) error {
		_, err := m.StartUnitContext(ctx, unit(s), "replace", nil)
		return err
	})
}

func (systemd) Stop(ctx context.Context, s Service) error {
	return withManager(ctx, "stop", s, func(m *dbus.Conn) error {
		_, err := m.StopUnitContext(ctx, unit(s), "replace", nil)
		return ignoreNoSuchUnit(err)
	})
}

func (systemd) Status(ctx context.Context, s Service) (status Status, err error) {
	err = withManager(ctx, "read the state of", s, func(m *dbus.Conn) error {
		p, err := m.GetUnitPropertiesContext(ctx, unit(s))
		if err != nil {
			return err
		}
		active, _ := p["ActiveState"].(string)
		sub, _ := p["SubState"].(string)
		file, _ := p["UnitFileState"].(string)
		status = Status{Enabled: file == "enabled", Running: active != "inactive" && active != "failed" || hasJob(p), Restarting: sub == "auto-restart"}
		return nil
	})
	return status, err
}

// hasJob reports whether a unit is about to be started or stopped, but has its old state.
func hasJob(properties map[string]any) bool {
	job, _ := properties["Job"].([]any) // its number, 0 if there is none, and its path
	if len(job) == 0 {
		return false
	}
	number, _ := job[0].(uint32)
	return number != 0
}

// withManager connects to systemd for f, which does something to a service.
func withManager(ctx context.Context, what string, s Service, f func(*dbus.Conn) error) error {
	m, err := dbus.NewSystemdConnectionContext(ctx)
	if err != nil {
		return fmt.Errorf("connect to systemd: %w", err)
	}
	defer m.Close()
	if err := f(m); err != nil {
		return fmt.Errorf("%s the systemd unit %s: %w", what, unit(s), err)
	}
	return nil
}

func ignoreNoSuchUnit(err error) error {
	if answer, ok := errors.AsType[godbus.Error](err); ok && strings.HasSuffix(answer.Name, ".NoSuchUnit") {
		return nil
	}
	return err
}
