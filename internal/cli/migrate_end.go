package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/diskusage"
	"skiff/internal/host/runstate"
	"skiff/internal/migrate/move"
	"skiff/internal/printable"
	"skiff/internal/protocol/handover"
	"skiff/runtime/instance"
)

var errNoMigration = errors.New("no migration is under way on this box")

func migrateStatusCommand() *cli.Command {
	return &cli.Command{Name: "status", Usage: "show where the moves stand", UsageText: "skiff migrate status", Flags: []cli.Flag{dataDirFlag(), hidden(configFlag())}, Action: migrationStatus}
}

func migrationStatus(c *cli.Context) error {
	j, err := readJournal(c)
	if err != nil {
		return err
	}
	if log, err := os.ReadFile(migrationLog); err == nil {
		text := "\n" + string(log)
		fmt.Fprintln(c.App.Writer, text[strings.LastIndex(text, "\n"+logHeading)+1:])
	}
	switch imports := writeImports(c); {
	case j != nil:
		what, do := j.State()
		fmt.Fprintf(c.App.Writer, "Now: %s; %s.\n", what, do)
	case move.Busy(move.Dir):
		fmt.Fprintln(c.App.Writer, "Now: the move from k3s is about to begin.")
	case !imports:
		fmt.Fprintf(c.App.Writer, "Now: %v.\n", errNoMigration)
	}
	return nil
}

func migrateUndoCommand() *cli.Command {
	return &cli.Command{
		Name:      "undo",
		Usage:     "go back to k3s, the other cluster or Docker",
		UsageText: "skiff migrate undo [NAME] [--yes]",
		Description: `This stops Skiff and its containers, gives the volumes back with all that was written to them, and starts
k3s. k3s has its objects as they were before the move; those that have changed since are listed, and saved as YAML.

With several boxes, the one that moved first goes back last.

After --from-kubeconfig or ` + "`skiff migrate compose`" + `, it removes the applications here, and starts them where they came from,
with their volumes as they were then. ` + "`skiff migrate status`" + ` shows the NAME of each move.`,
		Flags: slices.Concat([]cli.Flag{
			yesFlag(), detachedFlag(),
			&cli.BoolFlag{Name: "force", Usage: "with several boxes: do not ask the cluster; applications run twice unless Skiff is stopped on all others", DisableDefaultText: true},
		}, importFlags(), sourceFlags("only start namespaces in the cluster that they came from, if Skiff or its box is lost")),
		Action: orImport(undoMigration, (*importer).undo),
	}
}

func undoMigration(c *cli.Context) error {
	j, err := readJournal(c)
	switch {
	case err != nil:
		return err
	case j == nil:
		return errNoMigration
	case j.Phase == move.Finishing:
		return stateError(j)
	case isDetached(c):
		box := newK3sBox(c, j)
		if err := box.prepareUndo(c.Context, c.Bool("force")); err != nil {
			return err
		}
		if err := box.migration().Undo(c.Context); err != nil {
			return err
		}
		return box.reportEnd(c.Context)
	case move.Busy(move.Dir):
		return move.ErrBusy
	}
	for _, path := range []string{j.K3s.Program, j.K3s.ServiceFile, filepath.Join(j.K3s.DataDir, "agent")} {
		if _, err := os.Stat(path); err != nil {
			return fmt.Errorf("there is no way back, because %s is gone: put it back, or end the move with `skiff migrate finish`; nothing was changed", path)
		}
	}
	if !c.Bool("force") && !c.Bool("yes") { // before the question
		if err := newK3sBox(c, j).checkLast(c.Context); err != nil {
			return err
		}
	}
	if j.Phase.SkiffMayRun() {
		fmt.Fprintln(c.App.Writer, "This stops Skiff and its containers, and starts k3s with the objects that it had before the move.\nVolumes keep what was written to them.")
		if err := agree(c); err != nil {
			return err
		}
	}
	return runDetached(c)
}

func migrateFinishCommand() *cli.Command {
	return &cli.Command{
		Name:      "finish",
		Usage:     "free the space of k3s, and end the way back",
		UsageText: "skiff migrate finish [NAME] [--dry-run] [--yes]",
		Description: `This deletes the program, images, logs and emptyDir volumes of k3s. Its datastore, snapshots and
configuration stay, and so does all other data. After other moves, it deletes nothing.`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: flagDryRun, Usage: "only print what would be deleted", DisableDefaultText: true}, yesFlag(),
			&cli.BoolFlag{Name: "force", Usage: "with several boxes: do not ask the cluster whether all have moved", DisableDefaultText: true},
		}, importFlags()...),
		Action: orImport(finishMigration, (*importer).finish),
	}
}

func finishMigration(c *cli.Context) error {
	j, err := readJournal(c)
	if err != nil || j == nil {
		return cmp.Or(err, errNoMigration)
	}
	lock, err := move.Lock(move.Dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	service, err := checkFinishable(j)
	if err != nil {
		return err
	}
	box := newK3sBox(c, j)
	if !c.Bool(flagDryRun) { // before the question
		if err := box.finishAmongBoxes(c.Context, handover.CheckFinish); err != nil {
			return err
		}
	}
	if writeRemovals(c.Context, c.App.Writer, j); c.Bool(flagDryRun) {
		return nil
	}
	if err := agree(c); err != nil {
		return err
	}
	if err := box.finishAmongBoxes(c.Context, handover.Finish); err != nil {
		return err
	}
	if err := j.Finish(service.record.Program); err != nil {
		return fmt.Errorf("%w; correct that, and run `skiff migrate finish` again", err)
	}
	fmt.Fprintln(c.App.Writer, "The move is finished.")
	err = errors.Join(service.system.Reload(c.Context, box.k3sService()), atomicfile.Remove(digestsFile), atomicfile.Remove(migrationLog), os.Remove(lock.Name()))
	_ = os.Remove(move.Dir) // it stays if an undo has saved objects
	return err
}

// checkFinishable returns Skiff's service, or an error if the way back may still be needed.
func checkFinishable(j *move.Journal) (*installed, error) {
	if j.Phase != move.Moved && j.Phase != move.Finishing {
		return nil, errors.New("the move from k3s is not complete; see `skiff migrate status`")
	}
	service, err := installedService(j.DataDir)
	if err != nil {
		return nil, err
	}
	if state, _ := runstate.Read(instance.Of(j.DataDir).RunDir()); service == nil || j.Phase == move.Moved && (state == nil || state.Phase != runstate.Ready) {
		return nil, errors.New("skiff is not running, so you may still need k3s: see `skiff status`; nothing was deleted")
	}
	return service, nil
}

func writeRemovals(ctx context.Context, w io.Writer, j *move.Journal) {
	size := func(paths ...string) (bytes int64) {
		for _, path := range paths {
			usage, _ := diskusage.Of(ctx, path) // only for display
			bytes += usage.Bytes
		}
		return bytes
	}
	if j.OtherBoxes {
		fmt.Fprintln(w, "After this, none of the cluster's boxes can go back to k3s.")
	}
	fmt.Fprintln(w, "This ends the way back to k3s, and deletes its")
	for _, r := range j.Removals() {
		fmt.Fprintf(w, "  %s (%s)\n    %s\n", r.What, printable.Bytes(size(r.Paths...)), strings.Join(r.Paths, "\n    "))
	}
	fmt.Fprintln(w, "It keeps these, which you can delete when you no longer need them:")
	if dir := filepath.Join(j.K3s.DataDir, "server"); size(dir) > 0 {
		fmt.Fprintf(w, "  %s (%s): its datastore, snapshots and keys\n", dir, printable.Bytes(size(dir)))
	}
	fmt.Fprintln(w, "  /etc/rancher/k3s: its configuration, and a kubeconfig that may still be in use")
	for _, m := range j.Moves {
		if m.Kind == move.Aside && m.From == j.K3s.KubeletDir {
			fmt.Fprintf(w, "  %s: the state of its kubelet's plugins\n", m.To)
		} else if m.Kind == move.Other {
			fmt.Fprintf(w, "  %s (%s), to which %s links\n", m.To, printable.Bytes(size(m.To)), m.From)
		}
	}
}
