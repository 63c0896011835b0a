package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/internal/printable"
	"skiff/internal/protocol/volumedata"
	"skiff/server/backup"
	"skiff/server/volumeadmin"
)

// volumeDataCommands returns the commands of `skiff volume` that copy data.
func volumeDataCommands() []*cli.Command {
	text := func(name, usage string) cli.Flag { return &cli.StringFlag{Name: name, Usage: usage} }
	flags := func(own ...cli.Flag) []cli.Flag {
		return slices.Concat(own, []cli.Flag{&cli.StringFlag{Name: "namespace", Aliases: []string{"n"}, Usage: "namespace of the PVCs that are named without one"}}, adminFlags())
	}
	choosing := func(own ...cli.Flag) []cli.Flag {
		return flags(append(own, atFlag(), text("backup", "ID of the backup (default: the latest)"))...)
	}
	dir := func() cli.Flag {
		return text("dir", "directory on the node: one of its volume-dir, or volumes in its data-dir")
	}
	force := func() cli.Flag {
		return toggle("force", "go on although pods have no controller, do not fit the node, or have volumes that stay behind")
	}
	return []*cli.Command{
		{
			Name: "backup", Usage: "back up volumes now, to backup-to", UsageText: "skiff volume backup NAMESPACE/PVC...|--all [--verify]", Action: orderData,
			Flags: flags(toggle("all", "all volumes that have not opted out"), toggle("verify", "then read all of their backups back, and repair what is damaged")),
		},
		{
			Name: "backups", Usage: "list the backups of volumes, also of deleted ones", UsageText: "skiff volume backups [NAMESPACE/PVC] [-o json]", Action: listVolumeBackups,
			Flags: flags(&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "output format: json (default: text)"}),
		},
		{
			Name: "restore", Usage: "restore volumes from their backups, on another node if theirs is lost", Action: orderData,
			UsageText: "skiff volume restore NAMESPACE/PVC...|--all-lost [--at TIME|--backup ID] [--node NODE] [--as NEW]\nskiff volume restore NAMESPACE/PVC --file PATH [--at TIME|--backup ID] > FILE",
			Description: `The pods are restarted when the data is there, and what it replaces goes to the trash. A PVC that no longer exists is
created. With --as or --file, the application is not touched.`,
			Flags: choosing(
				text("node", "node for the data (default: the volume's, if it answers)"), dir(), text("as", "restore to a new PVC with this NAME or NAMESPACE/NAME"),
				text("file", "only write this file to standard output, or this directory as a tar archive"), toggle("all-lost", "all volumes that are Missing or Unknown"), force(),
			),
		},
		{Name: "files", Usage: "list the files in a backup", UsageText: "skiff volume files NAMESPACE/PVC [PATH] [--at TIME|--backup ID]", Action: listBackupFiles, Flags: choosing()},
		{
			Name: "move", Usage: "move volumes to another node or disk", UsageText: "skiff volume move NAMESPACE/PVC... [--to NODE] [--dir DIRECTORY]", Action: orderData,
			Description: `The data is copied while the application runs. Then its pods are deleted, the rest is copied, and they start on the new
node. The old directory goes to the trash. Until then, the new disk needs room for twice the data.`,
			Flags: flags(text("to", "the new node (default: the same)"), dir(), force()),
		},
		{
			Name: "failover", Usage: "start an application on the standby of its volumes", UsageText: "skiff volume failover NAMESPACE/PVC...", Action: orderData,
			Description: `If the volume's node still has the data, this is a move, and loses nothing. Otherwise, and with --lost, what was written
since the last copy is lost to the application, and goes to the trash when the node returns.`,
			Flags: flags(text("node", "node with the data (default: that of the standby)"), toggle("lost", "do not read the volume any more, as if its node were lost"), force()),
		},
		{Name: "cancel", Usage: "cancel a move, restore or failover", UsageText: "skiff volume cancel NAMESPACE/PVC...", Action: orderData, Flags: flags()},
		{
			Name: "forget", Usage: "erase the backups of a former volume, for good", UsageText: "skiff volume forget NAMESPACE/PVC --backup ID [--yes]", Action: forgetBackups,
			Description: "This erases the whole repository that has this backup. Those of deleted volumes, and from before a restore of the cluster, never expire.",
			Flags:       flags(text("backup", "ID of any backup in the repository"), toggle("yes", "do not ask for confirmation")),
		},
	}
}

func toggle(name, usage string) cli.Flag {
	return &cli.BoolFlag{Name: name, Usage: usage, DisableDefaultText: true}
}

func atFlag() cli.Flag {
	return &cli.StringFlag{Name: "at", Usage: `use the last backup up to this time: "2026-03-01 14:30", 2026-03-01, or 2h or 3d for so long ago`}
}

// parseTime parses the value of atFlag. A day or a minute stands for its end, in the time zone of now.
func parseTime(text string, now time.Time) (time.Time, error) {
	if age, err := volumedata.ParseDuration(strings.TrimSuffix(text, " ago")); err == nil {
		return now.Add(-age.Abs()), nil
	}
	for layout, span := range map[string]time.Duration{time.DateTime + "Z07:00": time.Second, time.DateTime: time.Second, "2006-01-02 15:04": time.Minute, time.DateOnly: 24 * time.Hour} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, "T", " ", 1), now.Location()); err == nil {
			return t.Add(span - time.Second), nil
		}
	}
	if text != "" {
		return time.Time{}, usagef(`at: invalid time %q; use one like "2026-03-01 14:30", 2026-03-01 or 2h`, text)
	}
	return time.Time{}, nil
}

// volumeBackups reads the cluster's settings for backups of volumes, nil without backup-to.
func (p *parser) volumeBackups() *backup.VolumeOptions {
	var o backup.VolumeOptions
	var err error
	if o.Interval, err = volumedata.ParseDuration(p.String("volume-backup-interval")); err != nil || o.Interval != 0 && o.Interval < volumedata.MinInterval {
		p.badf("volume-backup-interval", "invalid interval %q; use 1m or more, hourly, daily, weekly, monthly, or 0 for none", p.String("volume-backup-interval"))
	}
	var ok bool
	if o.Keep, ok = volumedata.ParseRetention(p.String("volume-backup-keep")); !ok {
		p.badf("volume-backup-keep", "invalid retention %q, expected %s", p.String("volume-backup-keep"), volumedata.RetentionExample)
	}
	rate, err := resource.ParseQuantity(p.String("volume-backup-bandwidth"))
	if o.Bandwidth = rate.Value(); err != nil || o.Bandwidth != 0 && o.Bandwidth < 10_000 {
		p.badf("volume-backup-bandwidth", "invalid rate %q; use bytes per second like 500Ki or 20Mi, or 0 for no limit", p.String("volume-backup-bandwidth"))
	}
	if p.String(flagBackupTo) == "" {
		return nil
	}
	return &o
}

// dataClient sends a volumeadmin.DataOrder.
type dataClient struct {
	*cli.Context
	client kubernetes.Interface
	order  volumeadmin.DataOrder
	// what is the command, for errors.
	what string
}

func newDataClient(c *cli.Context, command string, claims ...string) (d *dataClient, err error) {
	d = &dataClient{Context: c, what: command + " " + c.Command.Name, order: volumeadmin.DataOrder{
		Node: cmp.Or(c.String("node"), c.String("to")), Backup: c.String("backup"), Force: c.Bool("force"), Lost: c.Bool("lost"), Verify: c.Bool("verify"), File: c.String("file"),
	}}
	if d.order.At, err = parseTime(c.String("at"), time.Now()); err != nil {
		return nil, err
	}
	if d.order.Dir = c.String("dir"); d.order.Dir != "" {
		d.order.Dir = filepath.Clean(d.order.Dir)
	}
	for _, name := range claims {
		if !strings.Contains(name, "/") {
			name = cmp.Or(c.String("namespace"), metav1.NamespaceDefault) + "/" + name
		}
		d.order.Claims = append(d.order.Claims, name)
	}
	d.client, err = adminClient(c)
	return d, err
}

func (d *dataClient) request(verb string) *rest.Request {
	body, _ := json.Marshal(d.order) // its types always encode
	return d.client.Discovery().RESTClient().Post().AbsPath(volumeadmin.Path, verb).Body(body)
}

func (d *dataClient) send(request *rest.Request, response any) error {
	answer, err := ask(d.Context.Context, request)
	if err != nil {
		return apiError(d.what, err)
	}
	return json.Unmarshal(answer, response)
}

func orderData(c *cli.Context) error {
	all := c.Bool("all") || c.Bool("all-lost")
	switch {
	case c.Args().Present() == all:
		return usagef("usage: %s", strings.Split(c.Command.UsageText, "\n")[0])
	case (c.IsSet("as") || c.IsSet("file") || c.IsSet("backup")) && c.NArg() != 1:
		return usagef("--as, --file and --backup take exactly one PVC")
	case c.Command.Name == "move" && !c.IsSet("to") && !c.IsSet("dir"):
		return usagef("volume move: say where to, with --to NODE or --dir DIRECTORY")
	case c.IsSet("as") && (c.String("as") == "" || c.IsSet("file")):
		return usagef("--as needs a name, and cannot be combined with --file")
	}
	d, err := newDataClient(c, "volume", c.Args().Slice()...)
	if err != nil {
		return err
	}
	if c.IsSet("file") {
		return d.download("file")
	}
	if d.order.As = c.String("as"); d.order.As != "" && !strings.Contains(d.order.As, "/") {
		d.order.As = path.Dir(d.order.Claims[0]) + "/" + d.order.As
	}
	if all {
		return d.orderAll()
	}
	return d.submit()
}

func (d *dataClient) submit() error {
	var tickets []volumeadmin.Ticket
	if err := d.send(d.request(d.Command.Name), &tickets); err != nil {
		return err
	}
	if d.Command.Name == "cancel" {
		fmt.Fprintln(d.App.Writer, "Canceled. The volume keeps the data that it had before.")
		return nil
	}
	return d.follow(tickets)
}

// orderAll gives one order for each namespace, whose volumes may belong together. If that is refused, it gives one for each.
func (d *dataClient) orderAll() (err error) {
	var report volumeadmin.Report
	if err := d.send(d.client.Discovery().RESTClient().Get().AbsPath(volumeadmin.Path), &report); err != nil {
		return err
	}
	claims := map[string][]string{}
	for _, v := range report.Volumes {
		lost := v.State == volumeadmin.Missing || v.State == volumeadmin.Unknown
		if v.Protected && (lost || d.Bool("all")) && cmp.Or(d.String("namespace"), v.Namespace) == v.Namespace {
			claims[v.Namespace] = append(claims[v.Namespace], v.ClaimKey())
		}
	}
	if len(claims) == 0 {
		fmt.Fprintln(d.App.Writer, "There are no such volumes.")
	}
	for _, namespace := range slices.Sorted(maps.Keys(claims)) {
		var tickets []volumeadmin.Ticket
		if d.order.Claims = claims[namespace]; d.send(d.request(d.Command.Name), &tickets) == nil {
			err = errors.Join(err, d.follow(tickets))
			continue
		}
		for d.order.Claims = range slices.Chunk(claims[namespace], 1) {
			err = errors.Join(err, d.submit())
		}
	}
	return err
}

// warnOfVolumes names the volumes that keep applications on a node which is to be removed, and asks if it can.
func warnOfVolumes(c *cli.Context, client kubernetes.Interface, node string) error {
	all, err := client.CoreV1().PersistentVolumes().List(c.Context, metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return nil // the removal tells what is wrong, and may be the cure
	}
	var list []*corev1.PersistentVolume
	for i := range all.Items {
		list = append(list, &all.Items[i])
	}
	warning := volumedata.Holding(node, list)
	if warning != "" {
		warning = "Warning: " + warning + "\nThat needs the node; without it, use `skiff volume failover` or `skiff volume restore`.\n"
	}
	if slices.ContainsFunc(list, func(v *corev1.PersistentVolume) bool {
		at, onNode := backup.OnNode(volumedata.StatusOf(v).Backup.Latest.Target)
		return onNode && at.Node == node
	}) {
		warning += "Warning: the backups of volumes are on node " + node + ". Change backup-to, and run `skiff volume backup --all`.\n"
	}
	if warning == "" {
		return nil
	}
	fmt.Fprint(c.App.ErrWriter, printable.Text(warning))
	if isTerminal(os.Stdin) && !typesYes(c) {
		return errors.New("node remove: nothing was changed")
	}
	return nil
}
