package cli

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"

	"github.com/urfave/cli/v2"

	"skiff/internal/migrate/move"
)

const flagDryRun = "dry-run"

func migrateCommand() *cli.Command {
	subcommands := []*cli.Command{migrateK3sCommand(), migrateComposeCommand(), migrateStatusCommand(), migrateUndoCommand(), migrateFinishCommand(), migrateResumeCommand(), takeImagesCommand()}
	return &cli.Command{
		Name: "migrate", Usage: "move in from k3s, another cluster or Docker Compose, with a way back",
		UsageText:   "skiff migrate COMMAND [flags]",
		Subcommands: subcommands, Action: unknownSubcommand("migrate", subcommands),
	}
}

func migrateK3sCommand() *cli.Command {
	return &cli.Command{
		Name:      "k3s",
		Usage:     "take over from the k3s on this box, with its applications and volumes",
		UsageText: "skiff migrate k3s [--dry-run] [--details] [--yes]\nskiff migrate k3s --server URL --token TOKEN\nskiff migrate [k3s] --from-kubeconfig FILE [--namespace NAME]... [--dry-run] [--yes]",
		Description: `This first reports what comes along and what does not, and asks. Then it stops k3s and its containers,
and starts the applications in Skiff. If those that were ready are not ready in time, k3s runs again.
The move goes on if the connection to the box is lost.

With several boxes, begin on a server. It prints a line for each of the others.

k3s stays on the box until ` + "`skiff migrate finish`; `skiff migrate undo`" + ` goes back to it.
Settings in /etc/skiff/config.yaml win over those of k3s.

With --from-kubeconfig, namespaces of any other Kubernetes cluster move into the Skiff that runs on this box instead,
with a copy of their volumes. They are stopped in that cluster, which keeps its objects and volumes.`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: flagDryRun, Usage: "only print the report", DisableDefaultText: true},
			&cli.BoolFlag{Name: "details", Usage: "list everything in the report", DisableDefaultText: true},
			yesFlag(),
			timeoutFlag(),
			&cli.StringFlag{Name: "server", Usage: "on a further box: the URL of a server that has moved"},
			&cli.StringFlag{Name: "token", EnvVars: []string{"SKIFF_TOKEN"}, Usage: "on a further box: the token in its line"},
			dataDirFlag(), hidden(configFlag()), detachedFlag(),
		}, remoteFlags()...),
		Action: migrateK3s,
	}
}

func yesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask for confirmation", DisableDefaultText: true}
}

// agree returns an error unless the user has confirmed what was printed.
func agree(c *cli.Context) error {
	switch {
	case c.Bool("yes"):
		return nil
	case !isTerminal(os.Stdin):
		return usagef("there is no terminal to ask for confirmation; pass --yes")
	case !typesYes(c):
		return errors.New("nothing was changed")
	}
	return nil
}

// readJournal begins a command of a migration. The journal is nil if there is none.
func readJournal(c *cli.Context) (*move.Journal, error) {
	if err := noArguments(c); err != nil && (c.NArg() > 1 || c.Args().First() != k3sMove) {
		return nil, err
	}
	if err := requireRoot(commandLine(c)); err != nil {
		return nil, err
	}
	setUmask()
	return move.Read(move.Dir)
}

func stateError(j *move.Journal) error {
	what, do := j.State()
	return fmt.Errorf("%s: %s", what, do)
}

func migrateK3s(c *cli.Context) error {
	if c.IsSet(flagFromKubeconfig) {
		return migrateRemote(c)
	}
	if err := checkNoSourceFlags(c); err != nil {
		return err
	}
	j, err := readJournal(c)
	switch {
	case err != nil:
		return err
	case c.Duration("timeout") <= 0:
		return usagef("timeout: must be positive, such as 10m")
	case j != nil && j.Line == nil && c.IsSet("server"):
		return errors.New("the move has begun on this box, and this line is for another: run it on the box that `skiff status` names above it")
	case j != nil && (j.Phase == move.Verifying || j.Phase == move.Moved && j.OtherBoxes) && !c.Bool(flagDryRun):
		return followDetached(c, resumeArgs()...)
	case j != nil:
		return stateError(j)
	case isDetached(c):
		return runMove(c)
	case move.Busy(move.Dir):
		return move.ErrBusy
	}
	box, err := lookAtK3s(c)
	if err != nil {
		return err
	}
	report, err := box.report(c.Context)
	if err != nil {
		return err
	}
	report.write(c.App.Writer, c.Bool("details"))
	switch {
	case len(box.blockers) > 0:
		return errors.New("this box cannot move yet, see the top of the report; nothing was changed")
	case c.Bool(flagDryRun):
		fmt.Fprintln(c.App.Writer, "Nothing was changed.")
		return nil
	}
	if err := agree(c); err != nil {
		return err
	}
	return runDetached(c)
}

// runMove runs in the detached process.
func runMove(c *cli.Context) error {
	box, err := lookAtK3s(c) // the question may have been open for long
	if err != nil {
		return err
	}
	if len(box.blockers) > 0 {
		return fmt.Errorf("%s; nothing was changed", box.blockers[0])
	}
	box.journal.ID = rand.Text()
	if err := box.journal.Begin(move.Dir); err != nil {
		return err
	}
	if err := box.migration().Run(c.Context); err != nil {
		return err
	}
	return box.reportEnd(c.Context)
}

// migrateResumeCommand is the detached process that continues from the journal. It never begins a move.
func migrateResumeCommand() *cli.Command {
	return &cli.Command{Name: "resume", Hidden: true, Flags: []cli.Flag{detachedFlag()}, Action: func(c *cli.Context) error {
		j, err := readJournal(c)
		if err != nil || j == nil || !isDetached(c) {
			return err
		}
		box := newK3sBox(c, j)
		if err := box.migration().Resume(c.Context); err != nil {
			return err
		}
		return box.reportEnd(c.Context)
	}}
}

func resumeArgs() []string { return []string{"migrate", "resume"} }

// checkNoMigration returns an error if a migration needs the installation in a data directory.
func checkNoMigration(dir string) error {
	j, err := move.Read(move.Dir)
	if err != nil || j == nil || j.DataDir != dir {
		return err
	}
	return stateError(j)
}
