package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/client-go/rest"

	"skiff/agent/kubelet/eviction"
	"skiff/agent/kubelet/localvolume"
	"skiff/internal/printable"
	"skiff/internal/protocol/volumedata"
	"skiff/server/volumeadmin"
)

func volumeCommand() *cli.Command {
	flags := func(own ...cli.Flag) []cli.Flag {
		return slices.Concat(own, []cli.Flag{
			&cli.StringFlag{Name: "namespace", Aliases: []string{"n"}, Usage: "only the volumes of this namespace"},
			&cli.StringFlag{Name: "node", Usage: "only the volumes on this node"},
		}, adminFlags())
	}
	subcommands := []*cli.Command{
		{
			Name: "list", Usage: "list the local volumes of all nodes, or their trash", UsageText: "skiff volume list [--deleted] [-o json]", Action: listVolumes,
			Description: `A volume is Orphaned if a node has its data, but the cluster does not know it, as after a restore or a new
installation. It is Missing if the cluster knows it, but its data is gone.`,
			Flags: flags(toggle("deleted", "list the volumes in the trash"), &cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "output format: json (default: text)"}),
		},
		{
			Name: "undelete", Usage: "bring back a deleted, orphaned or released volume with its PersistentVolumeClaim (PVC)", Action: undeleteVolumes,
			UsageText:   "skiff volume undelete NAMESPACE/PVC|VOLUME... [--as NAMESPACE/PVC] [--replace]\nskiff volume undelete --all-orphaned [--replace]",
			Description: "This creates the PersistentVolume, the PersistentVolumeClaim and, if it is gone, an empty namespace. Then apply the application again.",
			Flags: flags(
				&cli.StringFlag{Name: "as", Usage: "give the volume to a new PVC with this NAMESPACE/NAME (default: the one that it had)"},
				toggle("replace", "if the PVC exists, delete it and its pods first; its volume goes to the trash"),
				toggle("all-orphaned", "bring back all orphaned volumes"),
			),
		},
		{
			Name: "delete", Usage: "move an orphaned volume to the trash", UsageText: "skiff volume delete NAMESPACE/PVC|VOLUME...", Action: deleteVolumes, Flags: flags(),
		},
		{
			Name: "purge", Usage: "erase volumes that are in the trash, for good", Action: purgeVolumes,
			UsageText: "skiff volume purge NAMESPACE/PVC|VOLUME... [--yes]\nskiff volume purge --all [--namespace NAME] [--yes]",
			Flags:     flags(toggle("all", "empty the trash"), &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask for confirmation", DisableDefaultText: true}),
		},
	}
	subcommands = slices.Insert(subcommands, 1, volumeDataCommands()...)
	var usage []string
	for _, c := range subcommands {
		usage = append(usage, c.UsageText)
	}
	return &cli.Command{
		Name: "volume", Usage: "list, back up, restore and move local volumes, and bring deleted ones back", UsageText: strings.Join(usage, "\n"),
		Subcommands: subcommands, Action: unknownSubcommand("volume", subcommands),
	}
}

// volumes reads the node's settings for local volumes.
func (p *parser) volumes() localvolume.Options {
	o := localvolume.Options{OtherDirs: p.directories("volume-dir")}
	keep := p.String("volume-trash")
	var err error
	if o.KeepDeleted, err = volumedata.ParseDuration(keep); err != nil || o.KeepDeleted < 0 {
		p.badf("volume-trash", "invalid duration %q; use one like 7d or 12h, or 0 for no trash", keep)
	} else if o.KeepDeleted == 0 {
		o.KeepDeleted = -1
	}
	if text := p.String("volume-trash-min-free"); text != "" {
		amount, err := eviction.ParseAmount(text)
		if err != nil || amount == (eviction.Amount{}) || amount.Quantity != 0 && amount.Quantity < 1<<20 {
			p.badf("volume-trash-min-free", "invalid amount %q; use one like 10%% or 2Gi", text)
		}
		o.MinFree = amount.Of
	}
	return o
}

// volumeClient sends the requests of a command of `skiff volume`.
type volumeClient struct {
	*cli.Context
	api rest.Interface
	// all are the cluster's volumes, and volumes those that the flags select.
	all, volumes []volumeadmin.Volume
	// unasked are the nodes whose volumes are unknown.
	unasked []string
}

// askVolumes reads the cluster's volumes, and warns of the nodes that could not be asked.
func askVolumes(c *cli.Context) (*volumeClient, error) {
	client, err := adminClient(c)
	if err != nil {
		return nil, err
	}
	v := &volumeClient{Context: c, api: client.Discovery().RESTClient()}
	var report volumeadmin.Report
	if err := v.send(v.api.Get().AbsPath(volumeadmin.Path), &report); err != nil {
		return nil, err
	}
	v.all, v.unasked = slices.Clone(report.Volumes), slices.Sorted(maps.Keys(report.Unasked))
	for _, node := range v.unasked {
		fmt.Fprintf(c.App.ErrWriter, "Warning: the volumes on node %s are unknown: %s\n", node, printable.Text(report.Unasked[node]))
	}
	v.volumes = slices.DeleteFunc(report.Volumes, func(v volumeadmin.Volume) bool {
		return c.IsSet("namespace") && v.Namespace != c.String("namespace") || c.IsSet("node") && v.Node != c.String("node")
	})
	return v, nil
}

func (c *volumeClient) send(request *rest.Request, response any) error {
	answer, err := ask(c.Context.Context, request)
	if err != nil {
		return apiError("volume "+c.Command.Name, err)
	}
	if response == nil {
		return nil
	}
	if err := json.Unmarshal(answer, response); err != nil {
		return fmt.Errorf("volume %s: cannot read the server's answer: %w", c.Command.Name, err)
	}
	return nil
}

// order sends the order with the name of the command.
func (c *volumeClient) order(o volumeadmin.Order, response any) error {
	body, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return c.send(c.api.Post().AbsPath(volumeadmin.Path, c.Command.Name).Body(body), response)
}

// in returns the volumes that are in one of the states.
func (c *volumeClient) in(states ...volumeadmin.State) []volumeadmin.Volume {
	return slices.DeleteFunc(slices.Clone(c.volumes), func(v volumeadmin.Volume) bool { return !slices.Contains(states, v.State) })
}

// emptyTrash says that the flags select nothing in the trash.
func (c *volumeClient) emptyTrash() string {
	if len(c.volumes) < len(c.all) {
		return "The trash has no such volumes."
	}
	return "The trash is empty."
}

func ago(then, now time.Time) string {
	if then.IsZero() {
		return "unknown"
	}
	return duration.HumanDuration(max(now.Sub(then), 0)) + " ago"
}

func listVolumes(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	if output := c.String("output"); output != "" && output != "json" {
		return usagef("output: unknown format %q, expected json; omit it for text", output)
	}
	client, err := askVolumes(c)
	if err != nil {
		return err
	}
	trash := client.in(volumeadmin.Deleted)
	list := trash
	if !c.Bool("deleted") {
		list = slices.DeleteFunc(client.volumes, func(v volumeadmin.Volume) bool { return v.State == volumeadmin.Deleted })
	}
	switch {
	case c.String("output") == "json":
		enc := json.NewEncoder(c.App.Writer)
		enc.SetIndent("", "  ")
		return enc.Encode(list)
	case len(list) > 0:
		err = writeVolumes(c.App.Writer, list, time.Now())
	case c.Bool("deleted"):
		fmt.Fprintln(c.App.ErrWriter, client.emptyTrash())
	default:
		fmt.Fprintln(c.App.ErrWriter, "There are no local volumes.")
	}
	if !c.Bool("deleted") && len(trash) > 0 {
		fmt.Fprintf(c.App.ErrWriter, "The trash has %d: skiff volume list --deleted\n", len(trash))
	}
	return err
}

// writeVolumes writes a table, which has other columns if all of the volumes are in the trash.
func writeVolumes(w io.Writer, list []volumeadmin.Volume, now time.Time) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	trash := !slices.ContainsFunc(list, func(v volumeadmin.Volume) bool { return v.State != volumeadmin.Deleted })
	if trash {
		fmt.Fprintln(table, "CLAIM\tVOLUME\tNODE\tSIZE\tCREATED\tDELETED\tERASED IN")
	} else {
		fmt.Fprintln(table, "CLAIM\tVOLUME\tNODE\tSTATE\tCREATED\tBACKUP\tSTANDBY\tPATH")
	}
	for _, v := range list {
		row := []string{v.ClaimKey(), v.Name, v.Node, string(v.State), ago(v.Created, now), "none", "none", cmp.Or(v.Folder, v.Path)}
		if t := v.Data.Transfer; t.ID != "" {
			row[3] = describeTransfer(t)
		}
		if b := v.Data.Backup.Latest; !b.Time.IsZero() {
			row[5] = ago(b.Time, now) + ", " + printable.Bytes(b.Bytes)
		}
		if s := v.Data.Standby; !s.Time.IsZero() {
			row[6] = ago(s.Time, now) + " on " + s.Node
		}
		if trash {
			row = append(row[:3], "unknown", ago(v.Created, now), ago(v.Deleted, now), duration.HumanDuration(max(v.Expires.Sub(now), 0)))
			if v.Bytes > 0 {
				row[3] = printable.Bytes(v.Bytes)
			}
		}
		fmt.Fprintln(table, strings.ReplaceAll(printable.Text(strings.Join(row, "\t")), "\n", "?"))
	}
	return table.Flush()
}
