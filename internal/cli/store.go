package cli

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"text/tabwriter"
	"time"

	"github.com/hashicorp/raft"
	"github.com/urfave/cli/v2"

	"skiff/internal/files/datadir"
	"skiff/internal/printable"
	"skiff/store/etcd"
	"skiff/store/offline"
)

func storeCommand() *cli.Command {
	flags := []cli.Flag{configFlag(), dataDirFlag()}
	subcommands := []*cli.Command{
		{Name: "inspect", Usage: "show what the store contains, and what uses most of its space", UsageText: "skiff store inspect", Flags: flags, Action: inspectStore},
		{Name: "check", Usage: "verify every page and record of the store", UsageText: "skiff store check", Flags: flags, Action: checkStore},
	}
	return &cli.Command{
		Name: "store", Usage: "inspect the data of a stopped server",
		UsageText:   "skiff store inspect\nskiff store check",
		Subcommands: subcommands, Action: unknownSubcommand("store", subcommands),
	}
}

// storeDir returns the directory of the store in the data directory.
func storeDir(c *cli.Context) (string, error) {
	if err := noArguments(c); err != nil {
		return "", err
	}
	dir, err := dataDir(c)
	if err == nil {
		err = datadir.CheckReadable(dir)
	}
	if dir = filepath.Join(dir, "store"); err == nil && etcd.Owns(dir) {
		err = errors.New("this server keeps the state in etcd, use etcd's tools")
	}
	return dir, err
}

func inspectStore(c *cli.Context) error {
	dir, err := storeDir(c)
	if err != nil {
		return err
	}
	r, err := offline.Inspect(dir)
	if err != nil {
		return fmt.Errorf("store inspect: %w", err)
	}
	return writeReport(c.App.Writer, r)
}

func writeReport(w io.Writer, r *offline.Report) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintf(table, "server\t%s\ncluster\t%s\nrevision\t%d\n", r.Node, r.Cluster, r.Revision)
	l := r.Log
	if l.Last > 0 { // else everything is in the snapshot
		fmt.Fprintf(table, "log\t%d entries, %d to %d%s\n", l.Last-l.First+1, l.First, l.Last, between(l.FirstWritten, l.LastWritten))
	}
	if l.Snapshot > 0 {
		fmt.Fprintf(table, "snapshot\tof entry %d, %s\n", l.Snapshot, printable.Bytes(l.SnapshotBytes))
	}
	for _, s := range l.Servers {
		fmt.Fprintf(table, "votes\t%s at %s%s\n", s.ID, s.Address, map[bool]string{true: " (standby)"}[s.Suffrage != raft.Voter])
	}
	for _, part := range []struct {
		title string
		list  []offline.Usage
	}{
		{"OBJECTS\tCOUNT\tSIZE", r.Resources}, {"LARGEST\tCOUNT\tSIZE", r.Largest}, {"CHANGES IN THE LOG\tCOUNT\tSIZE", l.Changes},
	} {
		fmt.Fprintf(table, "\t\t\n%s\n", part.title)
		for _, s := range part.list {
			fmt.Fprintf(table, "%s\t%d\t%s\n", s.Name, s.Count, printable.Bytes(s.Bytes))
		}
	}
	return table.Flush()
}

func between(from, to time.Time) string {
	if from.IsZero() || to.IsZero() {
		return ""
	}
	return fmt.Sprintf(", written from %s to %s", from.UTC().Format(time.RFC3339), to.UTC().Format(time.RFC3339))
}

func checkStore(c *cli.Context) error {
	dir, err := storeDir(c)
	if err != nil {
		return err
	}
	parts, err := offline.Check(dir)
	if err != nil {
		return fmt.Errorf("store check: %w", err)
	}
	var errs []error
	for _, p := range parts {
		if p.Err != nil {
			errs = append(errs, fmt.Errorf("store check: %s: %w", filepath.Join(dir, p.Name), p.Err))
			continue
		}
		fmt.Fprintf(c.App.Writer, "ok   %s: %s\n", p.Name, p.Summary)
	}
	if len(errs) > 0 {
		errs = append(errs, fmt.Errorf("store check: if only %s is damaged, rename it: it is rebuilt from the rest; otherwise run `skiff rejoin server` if the cluster has other servers, or else `skiff backup restore`", filepath.Join(dir, "state")))
	}
	return errors.Join(errs...)
}
