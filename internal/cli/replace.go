package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"

	"github.com/urfave/cli/v2"

	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem"
)

const flagNoStart = "no-start"

func noStartFlag() cli.Flag {
	return &cli.BoolFlag{Name: flagNoStart, Usage: "leave skiff stopped afterwards", DisableDefaultText: true}
}

// replacing replaces what a box knows of its cluster, for a restore or a rejoin.
//
//	beginReplacing ─ stage and check the new state ─ stop ─ commit ─ end ─ startService
type replacing struct {
	*datadir.Replacement
	dir string
	// was is the directory's marker before.
	was datadir.Marker
	// service is nil if none is installed; status is its state before.
	service *installed
	status  initsystem.Status
	// owner is the server or agent that ran before, nil if none did.
	owner              *datadir.Owner
	stopped, committed bool
}

// beginReplacing changes nothing that a running server or agent uses. The directory must have a marker.
func beginReplacing(ctx context.Context, dir string) (*replacing, error) {
	m, err := datadir.ReadMarker(dir)
	if err != nil {
		return nil, err
	}
	r := &replacing{dir: dir, was: *m}
	if err := errors.Join(datadir.CheckDisks(dir), datadir.CheckUsable(dir, m.ServedBy())); err != nil {
		return nil, err
	}
	if r.service, err = installedService(dir); err != nil {
		return nil, err
	}
	if r.owner, err = datadir.OwnerOf(dir); err != nil {
		return nil, err
	}
	if r.service != nil {
		if r.status, err = r.service.system.Status(ctx, r.service.record.Service()); err != nil {
			return nil, err
		}
	} else if r.owner != nil && r.owner.Unit() != "" {
		return nil, fmt.Errorf("%s is used by a service that `skiff install` did not create: run `systemctl stop %s` first; its containers keep running", dir, r.owner.Unit())
	}
	r.Replacement, err = datadir.NewReplacement(dir)
	return r, err
}

// stop stops the server or agent. Its containers keep running.
func (r *replacing) stop(ctx context.Context) error {
	r.stopped = true
	if r.owner != nil && !r.status.Running {
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		defer cancel()
		if err := r.owner.Stop(ctx); err != nil {
			return err
		}
	}
	if r.service == nil {
		return nil
	}
	return r.service.record.Pause(ctx, r.service.system) // also if it is between two failed starts
}

// commit makes the staged files the state of the stopped box, and calls then while the directory is still
// locked. aside is the directory with the former state, "" if there was none.
func (r *replacing) commit(change func(*datadir.Marker), then func(d *datadir.Dir, aside string) error) error {
	d, err := datadir.Open(r.dir, cmp.Or(r.was.ServedBy(), datadir.Server))
	if err != nil {
		return err
	}
	r.committed = true
	aside, err := r.Commit(d, change)
	if err == nil {
		err = then(d, aside)
	}
	return errors.Join(err, d.Close())
}

// end ends the replacement, which has failed if err is not nil. Then what was stopped in vain runs again, if possible.
func (r *replacing) end(ctx context.Context, err error) error {
	switch {
	case err == nil, r.committed:
	case r.stopped && r.status.Running:
		err = errors.Join(unchanged(err), r.service.system.Start(context.WithoutCancel(ctx), r.service.record.Service()))
	case r.stopped && r.owner != nil:
		err = fmt.Errorf("%w, but the %s was stopped: start it again", unchanged(err), r.owner.Role)
	default:
		err = unchanged(err)
	}
	return errors.Join(err, r.Close())
}

func unchanged(err error) error { return fmt.Errorf("%w; nothing on this box was changed", err) }

// startService gives the installed service the box's new role and the settings, and waits until it is
// ready, unless it is to stay stopped.
func (r *replacing) startService(c *cli.Context, role datadir.Role, settings []install.Setting, noStart bool) error {
	done, err := install.Run(c.Context, install.Options{
		Role: role, DataDir: r.dir, Settings: settings, Executable: r.service.record.Program,
		NoStart: noStart, NoEnable: !r.status.Enabled, System: r.service.system, Root: "/",
	}, &installProgress{out: c.App.Writer, terminal: isTerminal(c.App.Writer)})
	if err != nil {
		return fmt.Errorf("%w; the new state is in place: correct that, and run `skiff install`", err)
	}
	if done.State == nil {
		fmt.Fprintf(c.App.Writer, "To start it: %s\n", done.Definition.StartCommand)
	} else {
		fmt.Fprintf(c.App.Writer, "Skiff is ready: %s.\n", runs(done.State))
	}
	if line := done.Definition.AtBoot; line != "" && role != r.was.ServedBy() {
		fmt.Fprintf(c.App.Writer, "Change the line that starts skiff at boot to: %s\n", line)
	}
	return nil
}

// peekDataDir returns the data directory without loading the configuration, whose keys may be another role's.
func peekDataDir(c *cli.Context) (string, error) {
	if values, err := readConfig(c.String(flagConfig)); err == nil && !c.IsSet(flagDataDir) {
		if dir, _ := values[flagDataDir].(string); dir != "" {
			return filepath.Abs(dir)
		}
	}
	return absoluteDataDir(c)
}

// roleOf returns the role that a data directory belongs to, "" if that is not known.
func roleOf(dir string) datadir.Role {
	if m, err := datadir.ReadMarker(dir); err == nil && m != nil {
		return m.ServedBy()
	}
	return ""
}

// resumeReplacement finishes or undoes a restore or a rejoin that was interrupted, before a start in a
// role. If that has left the installed service with the box's former role, it runs the new one instead.
func resumeReplacement(c *cli.Context, as datadir.Role) error {
	dir, err := peekDataDir(c)
	if err != nil || os.Geteuid() != 0 {
		return nil //nolint:nilerr // the start reports both
	}
	resumeDemotion(c, dir)
	if err := datadir.Settle(dir); err != nil {
		return fmt.Errorf("data-dir: %w", err)
	}
	role := roleOf(dir)
	if role == "" || role == as {
		return nil
	}
	if r, err := install.ReadRecord("/"); err != nil || r == nil || r.DataDir != dir || r.Role != as {
		return nil //nolint:nilerr // the start reports the role
	}
	slog.Warn("the role of this box has changed, but its service has not: run `skiff install`", "role", role)
	return execSelf([]string{os.Args[0], string(role)})
}

// execSelf replaces this process with another command of skiff.
func execSelf(args []string) error {
	executable, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(executable, args, os.Environ())
}
