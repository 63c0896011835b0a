package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"skiff/agent"
	"skiff/internal/cli/check"
	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem"
	"skiff/internal/release"
)

func installCommand() *cli.Command {
	return &cli.Command{
		Name:  "install",
		Usage: "make skiff a service that starts when the box boots, or upgrade it",
		UsageText: `skiff install [flags of skiff server]
skiff install --server https://HOST:6443 --token TOKEN [flags of skiff agent]
skiff install server --server https://HOST:6443 --token TOKEN [flags of skiff server]`,
		Description: `This copies the executable to /usr/local/bin, writes the flags to /etc/skiff/config.yaml, registers a
service with the init system (systemd, OpenRC, procd or runit), starts it, and waits until it is ready.
If anything fails, all changes are rolled back.

Run it again with a newer version to upgrade, or with other flags to change them. ` + "`skiff uninstall`" + `
removes skiff, and keeps volumes and backups. ` + "`skiff rejoin`" + ` turns an agent into a server, and vice versa.`,
		Flags:  append(append(serverFlags(), agentOwnFlags()...), installFlags()...),
		Action: runInstall,
	}
}

const flagBinDir = "bin-dir"

// installFlags returns the flags that are not settings of the service.
func installFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "no-start", Usage: "do not start the service now; a running version is not stopped"},
		&cli.BoolFlag{Name: "no-enable", Usage: "do not start the service when the box boots"},
		&cli.StringFlag{Name: flagBinDir, Usage: "directory for the executable (default: /usr/local/bin or, if that is read-only, /opt/bin)"},
	}
}

func runInstall(c *cli.Context) error {
	if err := requireRoot("skiff install"); err != nil {
		return err
	}
	before, err := install.ReadRecord("/")
	if err != nil {
		return fmt.Errorf("install: %w", err)
	}
	role, err := installRole(c, before)
	if err != nil {
		return err
	}
	settings, err := serviceSettings(c, role)
	if err != nil {
		return err
	}
	box, err := serviceBox(c, role)
	if err != nil {
		return err
	}
	if err := before.CheckDataDir(box.DataDir); err != nil { // says more than the ports that are in use
		return fmt.Errorf("install: %w", err)
	}
	setUmask()
	show := &installProgress{out: c.App.Writer, terminal: isTerminal(c.App.Writer)}
	executable, err := verifiedExecutable(show)
	if err != nil {
		return fmt.Errorf("install: %w", err)
	}
	if err := checkBox(c, box, show); err != nil {
		return err
	}
	undo, err := undoStart(box.DataDir)
	if err != nil {
		return fmt.Errorf("install: %w", err)
	}
	offers := offerKept(c.Context, box.DataDir)
	done, err := install.Run(c.Context, install.Options{
		Role: role, DataDir: box.DataDir, Settings: settings, Executable: executable, BinDir: c.String(flagBinDir),
		NoStart: c.Bool("no-start"), NoEnable: c.Bool("no-enable"), System: initsystem.Detect(), Root: "/",
		UndoStart: undo, Source: installSource(),
	}, show)
	if err != nil {
		return fmt.Errorf("install: %w", err)
	}
	err = reportInstalled(c, done)
	printOffers(c.App.Writer, offers)
	return err
}

// installRole returns what to install. An upgrade need not repeat it.
func installRole(c *cli.Context, before *install.Record) (datadir.Role, error) {
	if c.Args().Len() > 1 {
		return "", usagef("install: takes one argument, server or agent, got %q", c.Args().Slice())
	}
	switch role := datadir.Role(c.Args().First()); {
	case role == datadir.Server, role == datadir.Agent:
		return role, nil
	case role == "uninstall":
		return "", usagef("install: `skiff uninstall` removes skiff from this box")
	case role != "":
		return "", usagef("install: unknown service %q, expected server or agent", role)
	case c.IsSet("server"):
		return datadir.Agent, nil
	case before != nil:
		return cmp.Or(roleOf(before.DataDir), before.Role), nil
	}
	// The configuration file may have been written before.
	if values, err := readConfig(c.String(flagConfig)); err == nil && values["server"] != nil {
		return datadir.Agent, nil
	}
	return datadir.Server, nil
}

// serviceBox validates all flags and the configuration file as the service will, and returns what to
// check on the box.
func serviceBox(c *cli.Context, role datadir.Role) (box check.Box, err error) {
	if role == datadir.Agent {
		if _, err := agentConfig(c, true); err != nil {
			return box, err
		}
		box, err = agentBox(c)
	} else {
		box, err = serverBox(c)
	}
	box.Service = true
	if m, markerErr := datadir.ReadMarker(box.DataDir); markerErr == nil && m != nil && m.ServedBy() == datadir.Agent {
		// A node that has joined runs without its server, so only an address that has not answered yet is tried.
		box.Joined = true
		if server := c.String("server"); server == "" || server == agent.Server(box.DataDir) {
			box.Server = nil
		}
	}
	return box, err
}

// checkBox returns everything that keeps skiff from running on the box, one problem per line.
func checkBox(c *cli.Context, box check.Box, show install.Progress) error {
	done := show.Begin("check the box")
	var errs []error
	problems := check.Problems(c.Context, check.All(box))
	for _, p := range problems {
		if p.Verdict == check.Fail {
			errs = append(errs, fmt.Errorf("install: %s", p))
		}
	}
	err := errors.Join(errs...)
	done(err)
	for _, p := range problems {
		if p.Verdict == check.Warn {
			show.Note(p.String())
		}
	}
	return err
}

// verifiedExecutable returns the running executable. If it is in an unpacked release, the release
// must be complete and signed. A release without its list and signature looks like a bare executable, so
// the user is told when nothing is verified.
func verifiedExecutable(show install.Progress) (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", err
	}
	err = release.VerifyDir(filepath.Dir(path))
	switch {
	case errors.Is(err, release.ErrNotRelease):
		show.Note("skiff has verified no files: there is no " + release.SumsFile + " next to " + path)
	case errors.Is(err, release.ErrNoKey):
		show.Note("skiff has verified no files: it was built without a release key")
	default:
		return path, err
	}
	return path, nil
}
