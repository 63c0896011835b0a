package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/internal/pki"
	"skiff/internal/printable"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumedata"
	"skiff/server/backup/volumerepo"
	"skiff/server/volumeadmin"
)

func listVolumeBackups(c *cli.Context) error {
	if output := c.String("output"); c.NArg() > 1 || output != "" && output != "json" {
		return usagef("usage: %s", c.Command.UsageText)
	}
	d, err := newDataClient(c, "volume", c.Args().Slice()...)
	if err != nil {
		return err
	}
	list, err := d.backups()
	switch {
	case err != nil:
		return err
	case c.String("output") == "json":
		return json.NewEncoder(c.App.Writer).Encode(append([]volumedata.Saved{}, list...))
	case len(list) == 0:
		fmt.Fprintln(c.App.ErrWriter, "No backups were found. Volumes are backed up if a server has the setting backup-to.")
		return nil
	}
	return writeVolumeBackups(c.App.Writer, list)
}

func (d *dataClient) backups() ([]volumedata.Saved, error) {
	var found volumerepo.Catalog
	err := d.send(d.request("backups"), &found)
	for _, why := range found.Unread {
		fmt.Fprintln(d.App.ErrWriter, "Warning: some backups cannot be read:", printable.Text(why))
	}
	list := slices.DeleteFunc(found.Backups, func(b volumedata.Saved) bool { return cmp.Or(d.String("namespace"), b.Namespace) != b.Namespace })
	if len(list) == 0 && len(found.Unread) > 0 {
		return nil, fmt.Errorf("%s: no backup could be read, but there may be some: correct what the warning says, and try again", d.what)
	}
	return list, err
}

// writeVolumeBackups writes a table for each repository, in the order of their first backups.
func writeVolumeBackups(w io.Writer, list []volumedata.Saved) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	for len(list) > 0 {
		first := list[0]
		fmt.Fprint(table, printable.Text(fmt.Sprintf("PVC %s/%s in %s/%s\n", first.Namespace, first.Claim, strings.TrimSuffix(first.Target, "/"), first.Repository)))
		fmt.Fprintln(table, "  BACKUP\tTIME\tFILES\tSIZE\tADDED\tCONSISTENCY")
		list = slices.DeleteFunc(list, func(b volumedata.Saved) bool {
			same := b.Target == first.Target && b.Repository == first.Repository
			if same {
				fmt.Fprintf(table, "  %s\t%s\t%d\t%s\t%s\t%s\n", b.ID.Short(), b.Time.Local().Format(time.DateTime), b.Files, printable.Bytes(b.Bytes), printable.Bytes(b.Added), printable.Text(b.How()))
			}
			return same
		})
	}
	return table.Flush()
}

func forgetBackups(c *cli.Context) error {
	if c.NArg() != 1 || !c.IsSet("backup") {
		return usagef("usage: %s", c.Command.UsageText)
	}
	d, err := newDataClient(c, "volume", c.Args().First())
	if err != nil {
		return err
	}
	list, err := d.backups()
	i := slices.IndexFunc(list, func(b volumedata.Saved) bool { return strings.HasPrefix(b.ID.String(), d.order.Backup) })
	if i < 0 {
		return cmp.Or(err, fmt.Errorf("volume forget: there is no backup %s; `skiff volume backups %s` lists them", d.order.Backup, d.order.Claims[0]))
	}
	if named := list[i]; !c.Bool("yes") {
		_ = writeVolumeBackups(c.App.Writer, slices.DeleteFunc(list, func(b volumedata.Saved) bool { return b.Repository != named.Repository || b.Target != named.Target }))
		if fmt.Fprintln(c.App.Writer, "This erases all of these backups for good."); !isTerminal(os.Stdin) || !typesYes(c) {
			return errors.New("volume forget: nothing was erased; pass --yes to confirm without a terminal")
		}
	}
	var erased string
	if err := d.send(d.request("forget"), &erased); err != nil {
		return err
	}
	fmt.Fprintf(c.App.Writer, "Erased %s.\n", printable.Text(erased))
	return nil
}

func listBackupFiles(c *cli.Context) error {
	if c.NArg() < 1 || c.NArg() > 2 {
		return usagef("usage: %s", c.Command.UsageText)
	}
	d, err := newDataClient(c, "volume", c.Args().First())
	if err != nil {
		return err
	}
	d.order.File = c.Args().Get(1)
	stream, err := d.request("files").Stream(c.Context)
	if err != nil {
		return apiError(d.what, err)
	}
	defer stream.Close()
	for entries := json.NewDecoder(stream); ; {
		var e backupjob.Entry
		if err := entries.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("volume files: the list is incomplete: %w", err)
		}
		fmt.Fprintf(c.App.Writer, "%11s %10s  %s  %s\n", e.Mode, printable.Bytes(e.Size), e.ModTime.Local().Format(time.DateTime), strings.ReplaceAll(printable.Text(e.Name), "\n", "?"))
	}
}

// download writes what a backup has to standard output.
func (d *dataClient) download(verb string) error {
	if isTerminal(os.Stdout) {
		return usagef("%s: this writes data to standard output: redirect it to a file or a program", d.what)
	}
	stream, err := d.request(verb).Stream(d.Context.Context)
	if err != nil {
		return apiError(d.what, err)
	}
	defer stream.Close()
	if _, err := io.Copy(d.App.Writer, stream); err != nil {
		return fmt.Errorf("%s: the output is incomplete, see the server's log: %w", d.what, err)
	}
	return nil
}

func exportBackupImages(c *cli.Context) error {
	if c.NArg() != 1 {
		return usagef("usage: %s", c.Command.UsageText)
	}
	d, err := newDataClient(c, "backup")
	if err != nil {
		return err
	}
	d.order.Node = c.Args().First()
	return d.download("images")
}

func restoreNamespace(c *cli.Context) error {
	d, err := newDataClient(c, "backup")
	if err != nil {
		return err
	}
	o := volumeadmin.NamespaceOrder{Namespace: c.String("namespace"), As: c.String("as"), Node: d.order.Node, At: d.order.At, Replace: c.Bool("replace")}
	if file := c.String("backup-passphrase-file"); file != "" {
		if o.Passphrase, err = pki.ReadPassphrase(file); err != nil {
			return usagef("backup-passphrase-file: %w", err)
		}
	}
	var archive io.ReadCloser = http.NoBody
	if c.Args().Present() {
		if archive, o.Directory, err = openArchiveFile(c); err != nil {
			return fmt.Errorf("backup restore: %w", err)
		}
		defer archive.Close()
	}
	head, _ := json.Marshal(o) // its types always encode
	var outcome volumeadmin.NamespaceOutcome
	if err := d.send(d.client.Discovery().RESTClient().Post().AbsPath(volumeadmin.Path, "namespace").Body(io.MultiReader(bytes.NewReader(head), archive)), &outcome); err != nil {
		return err
	}
	fmt.Fprintf(c.App.Writer, "Restored %d objects of %s to namespace %s; %d more exist, and were not changed.\n",
		outcome.Created, outcome.Time.Local().Format(time.DateTime), cmp.Or(o.As, o.Namespace), outcome.Existing)
	for _, note := range outcome.Notes {
		fmt.Fprintln(c.App.Writer, printable.Text(note))
	}
	err = d.follow(outcome.Tickets)
	for _, failure := range outcome.Failures {
		err = errors.Join(err, fmt.Errorf("backup restore: %s", printable.Text(failure)))
	}
	return err
}
