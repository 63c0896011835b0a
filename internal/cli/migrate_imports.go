package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/migrate/docker"
	"skiff/internal/migrate/intake"
	"skiff/internal/migrate/move"
	"skiff/internal/migrate/remote"
)

// An import brings applications into a Skiff that runs. Unlike the move from the k3s on the box, there may be many.

// importRecord is a file in datadir.ImportsDir. One of Remote and Docker is set.
type importRecord struct {
	Remote *remote.Record `json:",omitempty"`
	Docker *docker.Record `json:",omitempty"`
}

// name is that of the project, or of the first namespace.
func (r *importRecord) name() string {
	if r.Docker != nil {
		return r.Docker.Project
	}
	return r.Remote.Namespaces[0]
}

func (r *importRecord) phase() intake.Phase {
	if r.Docker != nil {
		return r.Docker.Phase
	}
	return r.Remote.Phase
}

// state says where an import stands, and what to do.
func (r *importRecord) state() string {
	what := "project " + r.name() + " from Docker"
	if r.Remote != nil {
		what = strings.Join(r.Remote.Namespaces, ", ") + " from " + r.Remote.Kubeconfig
	}
	switch r.phase() {
	case intake.Moved:
		return fmt.Sprintf("the move of %s is complete: `skiff migrate undo %s` goes back, and `skiff migrate finish %[2]s` gives that up", what, r.name())
	case intake.Copying, intake.Starting:
		return fmt.Sprintf("the move of %s is not complete, so its applications may be down: repeat its command, or run `skiff migrate undo %s`", what, r.name())
	}
	return fmt.Sprintf("the way back of %s is not complete, so its applications may be down: run `skiff migrate undo %s`", what, r.name())
}

func readImports(dataDir string) (records []*importRecord, err error) {
	paths, _ := filepath.Glob(filepath.Join(dataDir, datadir.ImportsDir, "*.json"))
	for _, path := range paths {
		r := &importRecord{}
		if err := atomicfile.ReadJSON(path, r); err != nil || r.Docker == nil && (r.Remote == nil || len(r.Remote.Namespaces) == 0) {
			return nil, errors.Join(fmt.Errorf("%s is not the record of a move: remove it", path), err)
		}
		records = append(records, r)
	}
	return records, nil
}

// importer runs a command of an import.
type importer struct {
	*cli.Context
	box     intake.Box
	records []*importRecord
	lock    io.Closer
}

func timeoutFlag() cli.Flag {
	return &cli.DurationFlag{Name: "timeout", Value: 10 * time.Minute, Usage: "how long the applications may take to get ready"}
}

// importFlags are what undo and finish need for an import.
func importFlags() []cli.Flag {
	return append(adminFlags(), &cli.DurationFlag{Name: "timeout", Value: 10 * time.Minute, Hidden: true})
}

// newImporter checks that this box is a node of the cluster. The caller closes its lock.
func newImporter(c *cli.Context) (*importer, error) {
	if err := requireRoot(commandLine(c)); err != nil {
		return nil, err
	}
	if c.Duration("timeout") <= 0 {
		return nil, usagef("timeout: must be positive, such as 10m")
	}
	setUmask()
	dir, err := dataDir(c)
	if err != nil {
		return nil, err
	}
	marker, err := datadir.ReadMarker(dir)
	if err != nil || marker == nil {
		return nil, errors.Join(errors.New("this moves applications into a Skiff that runs, and this box has none: run `skiff install` first"), err)
	}
	i := &importer{Context: c, box: intake.Box{Node: marker.Node, DataDir: dir, Timeout: c.Duration("timeout"), Out: c.App.Writer}}
	if i.box.Client, err = adminClient(c); err != nil {
		return nil, err
	}
	if _, err := i.box.Client.CoreV1().Nodes().Get(c.Context, marker.Node, metav1.GetOptions{}); err != nil {
		return nil, apiError("find this box's node in the cluster", err)
	}
	// A file for the lock would be a change, also in a dry run.
	lock, err := os.Open(filepath.Join(dir, "logs"))
	if err != nil {
		return nil, fmt.Errorf("this box runs no pods: %w", err)
	}
	if i.lock = lock; unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		return nil, errors.Join(errors.New("another `skiff migrate` is running on this box: wait for it"), lock.Close())
	}
	i.records, err = readImports(dir)
	return i, err
}

func (i *importer) path(r *importRecord) string {
	return filepath.Join(i.box.DataDir, datadir.ImportsDir, r.name()+".json")
}

func (i *importer) saver(r *importRecord) func() error {
	return func() error {
		if err := os.MkdirAll(filepath.Dir(i.path(r)), 0o700); err != nil {
			return err
		}
		data, err := json.Marshal(r)
		if err != nil {
			return err
		}
		return errors.Join(atomicfile.WriteSync(i.path(r), data, 0o600), atomicfile.SyncDir(i.box.DataDir))
	}
}

// resume returns the record of the interrupted import that is meant, or else a new one.
func (i *importer) resume(fresh *importRecord, meant func(*importRecord) bool) (*importRecord, error) {
	at := slices.IndexFunc(i.records, meant)
	if at < 0 {
		return fresh, nil
	}
	r := i.records[at]
	if r.phase() != intake.Copying && r.phase() != intake.Starting {
		return nil, errors.New(r.state())
	}
	i.box.Say("Continuing the move of %s, which was interrupted.", r.name())
	return r, nil
}

// carryOut prints the report, asks, and runs an import. If that fails or is interrupted with Ctrl-C, it goes back.
func (i *importer) carryOut(r *importRecord, report *intake.Report, warning string, run, undo func(context.Context) error) error {
	if slices.ContainsFunc(i.records, func(other *importRecord) bool { return other != r && other.name() == r.name() }) {
		report.Add(intake.Blocks, "an earlier move has the name %s too: end it with `skiff migrate finish %[1]s`", r.name())
	}
	report.Print(i.App.Writer)
	switch {
	case len(report[intake.Blocks]) > 0:
		return errors.New("this cannot move yet, see the end of the report; nothing was changed")
	case i.Bool(flagDryRun):
		i.box.Say("Nothing was changed.")
		return nil
	}
	fmt.Fprintln(i.App.Writer, warning)
	if err := agree(i.Context); err != nil {
		return err
	}
	// The move goes on if the user's connection is lost.
	ignored := make(chan os.Signal, 1)
	signal.Notify(ignored, syscall.SIGHUP, syscall.SIGPIPE)
	defer signal.Stop(ignored)
	err := run(i.Context.Context)
	if err == nil || r.phase() == "" {
		return err
	}
	printError(i.App.ErrWriter, err)
	i.box.Say("Going back.")
	if err := i.goBack(context.WithoutCancel(i.Context.Context), r, undo); err != nil {
		return err
	}
	return errors.New("the move has failed, and was undone")
}

func (i *importer) goBack(ctx context.Context, r *importRecord, undo func(context.Context) error) error {
	if err := undo(ctx); err != nil {
		return errors.Join(err, errors.New(r.state()))
	}
	return atomicfile.Remove(i.path(r))
}

// chooseImport returns the name of the import that undo or finish is for, or "" for the move from the k3s on this box.
func chooseImport(c *cli.Context) (string, error) {
	if c.Bool(flagDetached) || os.Geteuid() != 0 {
		return "", nil
	}
	dir, err := dataDirDespiteTypos(c)
	if err != nil {
		return "", err
	}
	records, err := readImports(dir)
	var names []string
	for _, r := range records {
		names = append(names, r.name())
	}
	name := c.Args().First()
	if j, _ := move.Read(move.Dir); j != nil && !slices.Contains(names, k3sMove) {
		if len(names) == 0 && name == "" || name == k3sMove {
			return "", nil
		}
		names = append(names, k3sMove)
	}
	switch {
	case err != nil || len(names) == 0 && name == "":
		return "", err
	case len(names) == 0:
		return "", errNoMigration
	case c.NArg() == 1 && slices.Contains(names, name):
		return name, nil
	case name == "" && len(names) == 1:
		return names[0], nil
	}
	return "", usagef("name one move: %s %s", commandLine(c), strings.Join(names, "|"))
}

// k3sMove names the move from the k3s on this box.
const k3sMove = "k3s"

// orImport returns an action that is forK3s, unless an import is meant.
func orImport(forK3s cli.ActionFunc, forImport func(*importer, *importRecord) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.IsSet(flagFromKubeconfig) {
			return startSource(c)
		}
		name, err := chooseImport(c)
		if err = cmp.Or(checkNoSourceFlags(c), err); err != nil {
			return err
		} else if name == "" {
			return forK3s(c)
		}
		i, err := newImporter(c)
		if err != nil {
			return err
		}
		defer i.lock.Close()
		at := slices.IndexFunc(i.records, func(r *importRecord) bool { return r.name() == name })
		if at < 0 {
			return errNoMigration
		}
		return forImport(i, i.records[at])
	}
}

func (i *importer) undo(r *importRecord) error {
	var undo func(context.Context) error
	var err error
	if r.Docker != nil {
		undo = i.dockerMove(r).Undo
	} else if undo, err = i.remoteUndo(r); err != nil {
		return err
	}
	if r.phase() == intake.Starting || r.phase() == intake.Moved {
		fmt.Fprintf(i.App.Writer, "This removes the applications of %s here, and starts them where they came from, with the volumes as they were\n"+
			"before the move. What was written to volumes since then is kept here, but does not go back.\n", r.name())
		if err := agree(i.Context); err != nil {
			return err
		}
	}
	if err := i.goBack(i.Context.Context, r, undo); err != nil {
		return err
	}
	i.box.Say("The move of %s is undone.", r.name())
	return nil
}

// finish only forgets an import: what it has left behind is not Skiff's to delete.
func (i *importer) finish(r *importRecord) error {
	if r.phase() != intake.Moved {
		i.box.Say("Warning: %s.", r.state())
	}
	if i.box.Say("This gives up the way back of %s. It deletes nothing.", r.name()); r.Docker != nil {
		i.box.Say("To free Docker's space afterwards, run `docker compose down --volumes --rmi all` in %s.", r.Docker.Dir)
	} else {
		i.box.Say("The source keeps its objects and volumes, and stays stopped, until you delete them there.")
	}
	if i.Bool(flagDryRun) {
		return nil
	}
	if err := agree(i.Context); err != nil {
		return err
	}
	return atomicfile.Remove(i.path(r))
}

// writeImports prints where the imports stand, and reports whether there are any.
func writeImports(c *cli.Context) bool {
	dir, _ := dataDirDespiteTypos(c) // the move from k3s does without
	records, err := readImports(dir)
	if err != nil {
		printError(c.App.ErrWriter, err)
	}
	for _, r := range records {
		fmt.Fprintf(c.App.Writer, "Now: %s.\n", r.state())
	}
	return len(records) > 0
}
