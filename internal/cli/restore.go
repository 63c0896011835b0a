package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/agent/kubelet/localvolume"
	"skiff/internal/files/datadir"
	"skiff/internal/files/objectstore"
	"skiff/internal/host/hostnet"
	"skiff/internal/pki"
	"skiff/server/backup"
	"skiff/server/manifests/folder"
	"skiff/store/etcd"
)

// restore is the work of one `skiff backup restore`.
type restore struct {
	*replacing
	contents backup.Contents
	// source is the argument of the command, and node the name that the box has afterwards.
	source, node string
	// withData is the directory of the source, if it has backups of volumes.
	withData string
	// inEtcd is set if the configuration has an etcd, which may have a cluster.
	inEtcd bool
	// volumes are the names of the PersistentVolumes in the backup, nil if they are not known.
	volumes map[string]bool
	// configFile is the box's configuration file, and config what was restored to it, if anything.
	configFile string
	config     restoredConfig
	// aside is the directory with the former state, "" if there was none. left are the users' files
	// that went to the directory leftIn instead of their places.
	aside, leftIn string
	left          []string
}

func restoreBackup(c *cli.Context) error {
	if c.IsSet("namespace") {
		return restoreNamespace(c)
	}
	if slices.ContainsFunc([]string{"as", "at", "node", "replace"}, c.IsSet) {
		return usagef("--as, --at, --node and --replace need --namespace; without it, the whole cluster would be restored")
	}
	if err := requireRoot("skiff backup restore"); err != nil {
		return err
	}
	if err := loadConfigFile(c, c.String(flagConfig), false); err != nil { // the backup may contain the file
		return err
	}
	dir, err := absoluteDataDir(c)
	if err != nil {
		return err
	}
	r := &restore{source: c.Args().First()}
	if r.configFile, err = filepath.Abs(c.String(flagConfig)); err != nil {
		return err
	}
	if err := r.run(c, dir); err != nil {
		return fmt.Errorf("backup restore: %w", err)
	}
	r.report(c.App.Writer)
	if r.service == nil {
		return nil
	}
	if err := r.startService(c, datadir.Server, nil, c.Bool(flagNoStart) || r.inEtcd); err != nil {
		return fmt.Errorf("backup restore: %w", err)
	}
	return nil
}

func (r *restore) run(c *cli.Context, dir string) (err error) {
	if err := datadir.Settle(dir); err != nil {
		return err
	}
	archives, _ := backup.List(c.Context, objectstore.Directory{Path: r.source})
	if s, statErr := os.Stat(r.source); statErr == nil && s.IsDir() && c.NArg() == 1 && len(archives) == 0 {
		if r.contents, err = backup.Replaced(r.source); err != nil {
			return err
		}
	} else {
		a, file, err := openBackup(c, dir)
		if err != nil {
			return err
		}
		defer file.Close()
		r.contents, r.withData = a.Contents(), file.withData
	}
	if err := claimNew(dir); err != nil {
		return err
	}
	if r.replacing, err = beginReplacing(c.Context, dir); err != nil {
		return err
	}
	return r.end(c.Context, r.replace(c))
}

// claimNew gives a directory a marker, unless it has one.
func claimNew(dir string) error {
	if m, err := datadir.ReadMarker(dir); err != nil || m != nil {
		return err
	}
	d, err := datadir.Open(dir, datadir.Server)
	if err != nil {
		return err
	}
	return d.Close()
}

// replace verifies the backup, stops the box, and replaces its state.
func (r *restore) replace(c *cli.Context) (err error) {
	if r.was.Witness {
		return errors.New("this box is a witness, which does not serve the API: restore the backup on a server")
	}
	settings, _ := readConfig(r.configFile) // it was validated, but may be missing
	if err := r.stage(); err != nil {
		return err
	}
	r.inEtcd = settings["datastore-endpoint"] != nil && r.contents.State != nil
	r.node = r.contents.Header.Node
	if configured, _ := settings["node-name"].(string); r.was.Node != "" && (configured != "" || r.isOwnCluster()) {
		r.node = r.was.Node // its volumes and pods belong to that node
	}
	if err := r.stop(c.Context); err != nil {
		return err
	}
	return r.commit(func(m *datadir.Marker) {
		m.Role, m.Authority, m.Node = datadir.Server, r.contents.Header.Authority, r.node
		m.RestoredFrom = cmp.Or(r.withData, m.RestoredFrom)
	}, r.restoreFiles)
}

// stage writes the new state next to the current one.
func (r *restore) stage() (err error) {
	if etcd.Owns(datadir.Store(r.source)) { // it only says which cluster in etcd is the box's
		r.contents.State = nil
		if err := os.CopyFS(datadir.Store(r.Staged()), os.DirFS(datadir.Store(r.source))); err != nil {
			return err
		}
	}
	if r.volumes, err = backup.Stage(r.Staged(), r.contents); err != nil || r.contents.State == nil || !r.isOwnCluster() {
		return err
	}
	return backup.InPlace(r.Staged(), r.dir)
}

// isOwnCluster reports whether the box and the staged backup have the same CAs, or had them once.
func (r *restore) isOwnCluster() bool {
	h := r.contents.Header
	return pki.IsCluster(datadir.PKI(r.Staged()), r.was.Authority) ||
		pki.IsCluster(datadir.PKI(r.dir), h.Authority) || pki.IsCluster(filepath.Join(r.dir, datadir.AgentDir), h.Authority)
}

// restoreFiles restores the users' files and the configuration where they are missing.
func (r *restore) restoreFiles(d *datadir.Dir, aside string) (err error) {
	r.aside = aside
	r.leftIn = filepath.Join(cmp.Or(aside, filepath.Join(r.dir, datadir.ReplacedDir, time.Now().UTC().Format(datadir.ReplacedName))), "from-backup")
	own := r.node == r.contents.Header.Node
	if r.left, err = backup.RestoreUserFiles(r.dir, r.leftIn, r.contents.Files, own); err != nil {
		return err
	}
	if err := folder.MarkUntouched(r.dir); err != nil {
		return err
	}
	text, ok := r.contents.Files[backup.ConfigName]
	if !ok || !own {
		return nil
	}
	adapted := adaptConfig(text, r.dir)
	written, err := backup.RestoreConfig(d, r.configFile, adapted.text)
	if written {
		r.config = adapted
	}
	return err
}

// report says what was done, and what is left to do.
func (r *restore) report(out io.Writer) {
	h, from := r.contents.Header, "from "+r.source
	if !h.Time.IsZero() {
		from = fmt.Sprintf("as of %s on server %s", h.Time.Format(time.RFC3339), h.Node)
	}
	fmt.Fprintf(out, "Restored the cluster to %s, %s. This box is the node %s.\n", r.dir, from, r.node)
	if r.was.ServedBy() == datadir.Server && r.aside != "" {
		fmt.Fprintf(out, "The replaced state was kept. To go back to it: skiff backup restore %s\n", r.aside)
	}
	if _, had := r.contents.Files[backup.ConfigName]; had && r.config.text == nil {
		fmt.Fprintf(out, "%s was not changed.\n", r.configFile)
	}
	list := func(title string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintf(out, "%s:\n  %s\n", title, strings.Join(lines, "\n  "))
		}
	}
	list(r.configFile+" was restored without", r.config.omitted)
	list("Your files were not changed. These differ in the backup, whose copies are in "+r.leftIn, r.left)
	list("These volumes are not in the backup, and were kept; `skiff volume undelete NAMESPACE/PVC` brings one back", r.newerVolumes())
	fmt.Fprintln(out, "Next:")
	for i, step := range r.steps() {
		fmt.Fprintf(out, "  %d. %s\n", i+1, step)
	}
}

// newerVolumes describes the volumes on this box that the backup has no PersistentVolume for.
func (r *restore) newerVolumes() (lines []string) {
	if r.volumes == nil {
		return nil
	}
	stored, err := localvolume.Stored(r.dir)
	for _, v := range stored {
		if v.Deleted.IsZero() && !r.volumes[v.Name] {
			lines = append(lines, fmt.Sprintf("%s/%s in %s", v.Namespace, v.Claim, v.Path))
		}
	}
	if err != nil {
		lines = append(lines, fmt.Sprintf("(some could not be read: %v)", err))
	}
	return lines
}

// steps returns what is left to do after the restore.
func (r *restore) steps() (steps []string) {
	if r.config.invalid != nil {
		steps = append(steps, fmt.Sprintf("Correct %s: %v", r.configFile, r.config.invalid))
	}
	if settings, _ := readConfig(r.configFile); settings["node-name"] != nil && fmt.Sprint(settings["node-name"]) != r.node {
		steps = append(steps, fmt.Sprintf("Set node-name to %s in %s", r.node, r.configFile))
	}
	if len(r.config.missing) > 0 {
		steps = append(steps, fmt.Sprintf("Create what %s refers to, or change it: %s", r.configFile, strings.Join(r.config.missing, ", ")))
	}
	if r.inEtcd || r.aside != "" && etcd.Owns(datadir.Store(r.aside)) {
		steps = append(steps, "Stop the other servers, which still use the unchanged state in etcd. Set datastore-endpoint to an etcd without a cluster, or leave it out for the embedded store")
	}
	if r.aside == "" && !r.inEtcd {
		steps = append(steps, "Stop the old servers if they still run; otherwise this one gives way to them, and refuses writes")
	}
	if r.service == nil {
		steps = append(steps, "Start the server: skiff install, or skiff server (with --datastore-endpoint to keep the state in etcd)")
	}
	if r.withData != "" || strings.HasPrefix(r.source, "s3://") {
		steps = append(steps, "Check that "+r.configFile+" has backup-to: it may have been set on another server",
			"Nodes get the volumes and imported images that they lack from their backups. For those of nodes that do not come back: skiff volume restore --all-lost, and skiff backup images NODE")
	} else if r.aside == "" {
		steps = append(steps, "This file has no volume data and no images. If the cluster had backup-to, set that, and they come back. Otherwise, run skiff images import FILE, and copy back only the volumes that this box lacks, to "+
			filepath.Join(r.dir, "volumes")+" or to where they were; those that are here may be newer")
	}
	if at, err := netip.ParseAddrPort(r.contents.Header.Address); err == nil && r.node == r.contents.Header.Node && hostnet.CheckOwn("", at.Addr()) != nil {
		if now, err := (hostnet.Selector{}).Find(); err == nil {
			steps = append(steps, fmt.Sprintf("On the agents that know the server as %s, set its new address: skiff install --server https://%s", at, netip.AddrPortFrom(now[0], at.Port())))
		}
	}
	return append(steps,
		"On each of the other servers, run: "+datadir.RejoinCommand(datadir.Server)+", with this box as HOST, and a token from `skiff token create --role server` here",
		"Restart the agents that are missing or NotReady in `skiff kubectl get nodes` after a minute: they joined after the backup, or wait for a later state of the cluster",
		"See which volumes on all nodes are newer than the backup (Orphaned): skiff volume list")
}
