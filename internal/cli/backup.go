package cli

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"
	"k8s.io/apimachinery/pkg/util/duration"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/host/mounts"
	"skiff/internal/pki"
	"skiff/internal/printable"
	"skiff/server/backup"
)

func backupCommand() *cli.Command {
	opening := append([]cli.Flag{configFlag(), dataDirFlag(), passphraseFlag("file with the backup's passphrase (default: the one in data-dir, or a prompt)")}, backupFlags()[1:]...)
	subcommands := []*cli.Command{
		{
			Name: "save", Usage: "make a backup now", UsageText: "skiff backup save FILE|-",
			Flags: append(adminFlags(), passphraseFlag("file with the passphrase for encryption (default: that of the regular backups)")), Action: saveBackup,
		},
		{
			Name: "list", Usage: "list the regular backups", UsageText: "skiff backup list",
			Flags: append([]cli.Flag{configFlag(), dataDirFlag()}, backupFlags()...), Action: listBackups,
		},
		{
			Name: "verify", Usage: "verify a backup, and show what it contains", UsageText: "skiff backup verify FILE|s3://BUCKET/FILE",
			Flags: opening, Action: verifyBackup,
		},
		{
			Name: "restore", Usage: "restore a backup to this box", UsageText: "skiff backup restore FILE|s3://BUCKET/FILE|DATA-DIR/replaced/TIME",
			Description: `The cluster gets the objects, tokens and certificates of the backup, with this box as its only server.
Volumes, images and your files stay as they are. The backup is verified first. Then the server or agent on
this box is stopped, and its state is moved to DATA-DIR/replaced/TIME; restore that to go back. An installed
service is started again. Other servers come back with ` + "`skiff rejoin server`.",
			Flags: append(slices.Clone(opening), noStartFlag()), Action: restoreBackup,
		},
		{
			Name: "passphrase", Usage: "print the passphrase of the cluster's backups; store it elsewhere", UsageText: "skiff backup passphrase",
			Flags: []cli.Flag{configFlag(), dataDirFlag()}, Action: printPassphrase,
		},
	}
	return &cli.Command{
		Name: "backup", Usage: "make, list, verify and restore backups",
		UsageText:   "skiff backup save FILE\nskiff backup list\nskiff backup verify FILE\nskiff backup restore FILE\nskiff backup passphrase",
		Subcommands: subcommands, Action: unknownSubcommand("backup", subcommands),
	}
}

// unknownSubcommand returns an action that shows the help if there are no arguments, and otherwise
// reports an unknown subcommand.
func unknownSubcommand(command string, subcommands []*cli.Command) cli.ActionFunc {
	return func(c *cli.Context) error {
		if !c.Args().Present() {
			return cli.ShowSubcommandHelp(c)
		}
		var names []string
		for _, sub := range subcommands {
			names = append(names, sub.Name)
		}
		return usagef("unknown command %q%s `skiff %s --help` lists the commands", command+" "+c.Args().First(), cmp.Or(didYouMean(c.Args().First(), names), ";"), command)
	}
}

// oneFile returns the command's only argument.
func oneFile(c *cli.Context) (string, error) {
	if c.Args().Len() != 1 {
		return "", usagef("expected one file, got %d", c.Args().Len())
	}
	return c.Args().First(), nil
}

func saveBackup(c *cli.Context) error {
	file, err := oneFile(c)
	if err != nil {
		return err
	}
	if err := mounts.CheckPresent(filepath.Dir(file)); err != nil && file != "-" {
		return fmt.Errorf("backup save: %w", err)
	}
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	var request backup.Request
	if from := c.String("backup-passphrase-file"); from != "" {
		if request.Passphrase, err = pki.ReadPassphrase(from); err != nil {
			return usagef("backup-passphrase-file: %w", err)
		}
	}
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	stream, err := client.Discovery().RESTClient().Post().AbsPath(backup.Path).Body(body).Stream(c.Context)
	if err != nil {
		return apiError("backup save", err)
	}
	defer stream.Close()
	size := int64(0)
	write := func(w io.Writer) (err error) {
		size, err = io.Copy(w, stream)
		return err
	}
	if file == "-" {
		err = write(c.App.Writer)
	} else {
		err = atomicfile.WriteStream(file, 0o600, write)
	}
	if err != nil {
		return fmt.Errorf("backup save: the backup is incomplete: %w", err)
	}
	if file != "-" {
		fmt.Fprintf(c.App.Writer, "Saved %s, %s.\n", file, printable.Bytes(size))
	}
	if request.Passphrase == "" {
		fmt.Fprintln(c.App.ErrWriter, "skiff: restoring it on another box requires the output of `skiff backup passphrase`; store that elsewhere")
	}
	return nil
}

func listBackups(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	dir, err := dataDir(c)
	if err != nil {
		return err
	}
	to := c.String(flagBackupTo)
	if to == "" {
		to = backup.DefaultDir(dir)
	}
	place, err := backup.NewStorage(to, bucketAccess(c))
	if err != nil {
		return usagef("backup-to: %w", err)
	}
	list, err := backup.List(c.Context, place)
	if err != nil {
		return fmt.Errorf("backup list: %w", err)
	}
	return writeBackups(c.App.Writer, place, list, time.Now())
}

func writeBackups(w io.Writer, place backup.Storage, list []backup.ArchiveInfo, now time.Time) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "SERVER\tAGE\tSIZE\tREVISION\tFILE")
	for _, b := range list {
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%s\n", b.Node, duration.HumanDuration(now.Sub(b.Time)), printable.Bytes(b.Size), b.Revision, place.URL(b.Name))
	}
	return table.Flush()
}

func printPassphrase(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	dir, err := dataDir(c)
	if err != nil {
		return err
	}
	passphrase, err := backup.Passphrase(dir)
	if err != nil {
		return fmt.Errorf("backup passphrase: %w", err)
	}
	fmt.Fprintln(c.App.Writer, passphrase)
	return nil
}

// openingPassphrases returns the passphrase from --backup-passphrase-file, or else those that the data
// directory has, or else the one that the user types.
func openingPassphrases(c *cli.Context, dir string) ([]string, error) {
	if file := c.String("backup-passphrase-file"); file != "" {
		passphrase, err := pki.ReadPassphrase(file)
		if ended, _ := pki.HasEnded(datadir.PKI(dir), passphrase); !ended { // otherwise, the setting is for older backups
			return []string{passphrase}, err
		}
		regular, err := backup.Passphrase(dir)
		return []string{passphrase, regular}, err
	}
	kept := backup.KeptPassphrases(dir)
	passphrase, err := backup.Passphrase(dir)
	if err != nil && len(kept) > 0 {
		return kept, nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		passphrase, err = askPassphrase(c)
	}
	return append([]string{passphrase}, kept...), err
}

// openBackup opens the archive named on the command line.
func openBackup(c *cli.Context, dir string) (_ *backup.Archive, close func() error, err error) {
	name, err := oneFile(c)
	if err != nil {
		return nil, nil, err
	}
	at, file := backup.Split(name)
	place, err := backup.NewStorage(at, bucketAccess(c))
	if err != nil {
		return nil, nil, usagef("%s: %w", name, err)
	}
	r, err := place.Open(c.Context, file)
	if err != nil {
		return nil, nil, err
	}
	passphrases, err := openingPassphrases(c, dir)
	var archive *backup.Archive
	if err == nil {
		archive, err = backup.Open(bufio.NewReader(r), passphrases...)
	}
	if errors.Is(err, backup.ErrPassphrase) {
		err = fmt.Errorf("%w; pass the right one with --backup-passphrase-file", err)
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("%s: %w", name, err), r.Close())
	}
	if current, _ := pki.ReadHash(datadir.PKI(dir)); current != archive.Header.Authority && pki.IsCluster(datadir.PKI(dir), archive.Header.Authority) {
		fmt.Fprintln(c.App.ErrWriter, "skiff: this backup has CAs and keys that have since been replaced, and a restore brings them back. The other boxes do not trust them, "+
			"so other servers would continue as a separate cluster: stop them first, and run `skiff rejoin` on each box afterwards. "+
			"If the keys were stolen, run `skiff certificate replace-all` again when all have rejoined")
	}
	return archive, r.Close, nil
}

// askPassphrase reads the passphrase from the terminal, without echo.
func askPassphrase(c *cli.Context) (string, error) {
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return "", errors.New("unknown passphrase; pass --backup-passphrase-file")
	}
	fmt.Fprint(c.App.ErrWriter, "Passphrase: ")
	text, err := term.ReadPassword(int(os.Stdin.Fd()))
	fmt.Fprintln(c.App.ErrWriter)
	return strings.TrimSpace(string(text)), err
}

func verifyBackup(c *cli.Context) error {
	dir, err := dataDir(c)
	if err != nil {
		return err
	}
	a, end, err := openBackup(c, dir)
	if err != nil {
		return fmt.Errorf("backup verify: %w", err)
	}
	state, err := a.Verify()
	if err = errors.Join(err, end()); err != nil {
		return fmt.Errorf("backup verify: the backup is damaged: %w", err)
	}
	h := a.Header
	fmt.Fprintf(c.App.Writer, "Made by server %s at %s, with skiff %s (Kubernetes %s).\n%d objects of %s at revision %d, %d files.\n",
		h.Node, h.Time.Format(time.RFC3339), h.Skiff, h.Kubernetes, state.Keys, printable.Bytes(state.Bytes), state.Revision, len(a.Files))
	return nil
}
