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
	"skiff/internal/files/objectstore"
	"skiff/internal/host/mounts"
	"skiff/internal/pki"
	"skiff/internal/printable"
	"skiff/server/backup"
	"skiff/server/backup/volumerepo"
)

func backupCommand() *cli.Command {
	opening := append([]cli.Flag{configFlag(), dataDirFlag(), passphraseFlag("file with the backup's passphrase (default: the one in data-dir, or a prompt)")}, backupFlags()[1:]...)
	subcommands := []*cli.Command{
		{
			Name: "save", Usage: "make a backup of the cluster now, without volumes", UsageText: "skiff backup save FILE|-",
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
			Name: "restore", Usage: "restore the cluster to this box, or one namespace into the running cluster",
			UsageText: "skiff backup restore FILE|DIRECTORY|s3://BUCKET/PATH|DATA-DIR/replaced/TIME\nskiff backup restore --namespace NAME [--as NEW] [--at TIME] [FILE]",
			Description: `The cluster gets the objects, tokens and certificates of the backup, with this box as its only server.
Volumes, images and your files stay as they are; those that are missing come back from their backups. A directory
stands for the newest backup in it. The backup is verified first. Then the server or agent on
this box is stopped, and its state is moved to DATA-DIR/replaced/TIME; restore that to go back. An installed
service is started again. Other servers come back with ` + "`skiff rejoin server`." + `

With --namespace, nothing is stopped: the objects that it lacks are created, and its PVCs with their data.`,
			Flags: append(slices.Clone(opening), noStartFlag(),
				&cli.StringFlag{Name: "namespace", Aliases: []string{"n"}, Usage: "only restore this namespace"},
				&cli.StringFlag{Name: "as", Usage: "restore it under this name"}, atFlag(), &cli.StringFlag{Name: "node", Usage: "node for its volumes"},
				toggle("replace", "also restore the data of its PVCs that exist; what they have goes to the trash"),
			),
			Action: restoreBackup,
		},
		{
			Name: "images", Usage: "write the imported images that a node has had to standard output", UsageText: "skiff backup images NODE > FILE",
			Flags: adminFlags(), Action: exportBackupImages,
		},
		{
			Name: "passphrase", Usage: "print the passphrase of the cluster's backups; store it elsewhere", UsageText: "skiff backup passphrase",
			Flags: []cli.Flag{configFlag(), dataDirFlag()}, Action: printPassphrase,
		},
	}
	return &cli.Command{
		Name: "backup", Usage: "make, list, verify and restore backups",
		UsageText:   "skiff backup save FILE\nskiff backup list\nskiff backup verify FILE\nskiff backup restore FILE\nskiff backup restore --namespace NAME\nskiff backup images NODE\nskiff backup passphrase",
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
	if _, ok := backup.OnNode(to); ok {
		return listBackupsOnNode(c)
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

// listBackupsOnNode asks the server, which can reach the node.
func listBackupsOnNode(c *cli.Context) error {
	d, err := newDataClient(c, "backup")
	if err != nil {
		return err
	}
	var summary backup.Summary
	if err := d.send(d.client.Discovery().RESTClient().Get().AbsPath(backup.Path), &summary); err != nil {
		return err
	}
	var list []backup.ArchiveInfo
	for _, b := range summary.Backups {
		list = append(list, backup.ArchiveInfo{Name: printable.Text(b.Name), Size: b.Size, Node: printable.Text(b.Node), Time: b.Time, Revision: b.Revision})
	}
	return writeBackups(c.App.Writer, objectstore.Client{Location: strings.TrimSuffix(summary.Location, "/") + "/"}, list, time.Now())
}

func writeBackups(w io.Writer, place objectstore.Store, list []backup.ArchiveInfo, now time.Time) error {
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

// locateArchive returns the archive that the command line names: a file, or the newest in a directory or below a prefix.
func locateArchive(c *cli.Context) (place objectstore.Store, file string, err error) {
	name, err := oneFile(c)
	if err != nil {
		return nil, "", err
	}
	if place, err = backup.NewStorage(name, bucketAccess(c)); err != nil {
		return nil, "", usagef("%s: %w", name, err)
	}
	list, _ := backup.List(c.Context, place) // then it is a file, or opening it tells why not
	if slices.ContainsFunc(list, func(a backup.ArchiveInfo) bool { return a.Cluster != list[0].Cluster }) {
		return nil, "", fmt.Errorf("%s has the backups of several clusters: name a file, see `skiff backup list --backup-to %[1]s`", name)
	}
	if len(list) > 0 {
		return place, list[len(list)-1].Name, nil
	}
	at, file := backup.Split(name)
	place, err = backup.NewStorage(at, bucketAccess(c))
	return place, file, err
}

// openArchiveFile opens that archive. withData is its directory, if that has backups of volumes or images as well.
func openArchiveFile(c *cli.Context) (_ io.ReadCloser, withData string, err error) {
	place, file, err := locateArchive(c)
	if err != nil {
		return nil, "", err
	}
	if d, local := place.(objectstore.Directory); local {
		for _, kind := range []string{volumerepo.Volumes, volumerepo.Images} {
			if found, _ := fs.Glob(os.DirFS(d.Path), kind+"*/snapshots"); len(found) > 0 {
				withData, _ = filepath.Abs(d.Path)
			}
		}
	}
	r, err := place.Open(c.Context, file, 0, 0)
	return r, withData, err
}

// openedBackup is an archive with its file.
type openedBackup struct {
	io.Closer
	withData string
}

// openBackup opens the archive named on the command line.
func openBackup(c *cli.Context, dir string) (*backup.Archive, *openedBackup, error) {
	name := c.Args().First()
	r, withData, err := openArchiveFile(c)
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
	return archive, &openedBackup{r, withData}, nil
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
	a, file, err := openBackup(c, dir)
	if err != nil {
		return fmt.Errorf("backup verify: %w", err)
	}
	state, err := a.Verify()
	if err = errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("backup verify: the backup is damaged: %w", err)
	}
	h := a.Header
	fmt.Fprintf(c.App.Writer, "Made by server %s at %s, with skiff %s (Kubernetes %s).\n%d objects of %s at revision %d, %d files.\n",
		h.Node, h.Time.Format(time.RFC3339), h.Skiff, h.Kubernetes, state.Keys, printable.Bytes(state.Bytes), state.Revision, len(a.Files))
	return nil
}
