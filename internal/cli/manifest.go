package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"
	"k8s.io/client-go/rest"

	"skiff/internal/printable"
	"skiff/internal/protocol/compose"
	"skiff/server/manifests"
)

func manifestCommand() *cli.Command {
	const (
		list   = "skiff manifest list [-o json]"
		export = "skiff manifest export NAME\nskiff manifest export --to DIR [--force] [NAME...]"
		apply  = "skiff manifest apply [APPLICATION...]"
		remove = "skiff manifest remove NAME..."
	)
	subcommands := []*cli.Command{
		{
			Name: "list", Usage: "list the stored files, their copies on the servers, and the objects that were left behind", UsageText: list,
			Flags:  append(adminFlags(), &cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "output format: json (default: text)"}),
			Action: listManifests,
		},
		{
			Name: "export", Usage: "print a stored file, or write files into a directory", UsageText: export,
			Flags: append(adminFlags(),
				&cli.StringFlag{Name: "to", Usage: "write the files, all of them without a NAME, to DIR/manifests and DIR/static, as in a data directory"},
				&cli.BoolFlag{Name: "force", Usage: "replace files that differ, and keep each as a hidden file next to it"},
			),
			Action: exportManifests,
		},
		{
			Name: "apply", Usage: "apply the stored files again, which recreates deleted objects", UsageText: apply,
			Description: `With the folders of Compose applications, this server's copies are converted again and become the cluster's
version first. An application whose containers can write to its Compose files needs that for each change.`,
			Flags: adminFlags(), Action: applyManifests,
		},
		{
			Name: "remove", Usage: "remove files from the cluster, and prune their objects", UsageText: remove,
			Description: `PersistentVolumeClaims, namespaces, custom resource definitions and adopted objects are left behind. Copies
in the servers' folders stay there, and are not used. If no server has a copy, export the file first.`,
			Flags: adminFlags(), Action: removeManifests,
		},
	}
	return &cli.Command{
		Name: "manifest", Usage: "list, export, apply and remove the cluster's manifests and chart archives",
		UsageText:   list + "\n" + export + "\n" + apply + "\n" + remove,
		Subcommands: subcommands, Action: unknownSubcommand("manifest", subcommands),
	}
}

// manifestAPI returns a client, and the cluster's files. what is the command, for errors.
func manifestAPI(c *cli.Context, what string) (rest.Interface, *manifests.Overview, error) {
	client, err := adminClient(c)
	if err != nil {
		return nil, nil, err
	}
	api := client.Discovery().RESTClient()
	o, err := manifestOverview(c.Context, api, what)
	return api, o, err
}

func manifestOverview(ctx context.Context, api rest.Interface, what string) (*manifests.Overview, error) {
	answer, err := ask(ctx, api.Get().AbsPath(manifests.Path))
	if err != nil {
		return nil, apiError(what, err)
	}
	o := &manifests.Overview{}
	if err := json.Unmarshal(answer, o); err != nil {
		return nil, fmt.Errorf("%s: cannot read the server's answer: %w", what, err)
	}
	return o, nil
}

func listManifests(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	output := c.String("output")
	if output != "" && output != "json" {
		return usagef("output: must be json, got %q", output)
	}
	_, o, err := manifestAPI(c, "manifest list")
	if err != nil {
		return err
	}
	if output == "json" {
		encoder := json.NewEncoder(c.App.Writer)
		encoder.SetIndent("", "  ")
		return encoder.Encode(o)
	}
	return writeManifests(c.App.Writer, o)
}

func writeManifests(w io.Writer, o *manifests.Overview) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	names := func(list []string) string { return cmp.Or(strings.Join(list, ","), "none") }
	fmt.Fprintln(table, "NAME\tBYTES\tFROM\tSTORED\tCOPIES\tSTALE")
	for _, f := range o.Files {
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\t%s\n", printable.Text(f.Name), f.Size, f.Server, f.Time.Local().Format("2006-01-02 15:04"), names(f.Copies), names(f.Stale))
	}
	writeApplications(table, o.Files)
	if len(o.LeftBehind) > 0 {
		fmt.Fprintln(table, "\nLEFT BEHIND\tWAS IN\tBECAUSE")
	}
	for _, l := range o.LeftBehind {
		fmt.Fprintf(table, "%s\t%s\t%s\n", printable.Text(l.Object), printable.Text(l.File), printable.Text(l.Reason))
	}
	for _, p := range o.Problems {
		fmt.Fprintln(table, printable.Text(fmt.Sprintf("\n%s\n  %s", strings.TrimSuffix(p.What+": "+p.Detail, ": "), p.Do)))
	}
	return table.Flush()
}

func writeApplications(table io.Writer, files []manifests.StoredFile) {
	heading := "\nCOMPOSE APPLICATION\tNAMESPACE\tNODE\tWARNINGS\n"
	for _, f := range files {
		if app := f.Application; app != nil {
			warnings := slices.Clone(app.Warnings)
			for i := range warnings {
				warnings[i] = printable.Text(warnings[i])
			}
			fmt.Fprintf(table, "%s%s\t%s\t%s\t%s\n", heading, printable.Text(filepath.Dir(f.Name)), app.Namespace, app.Node, cmp.Or(strings.Join(warnings, "\n\t\t\t"), "none"))
			heading = ""
		}
	}
}

func applyManifests(c *cli.Context) error {
	if slices.ContainsFunc(c.Args().Slice(), func(name string) bool {
		return filepath.IsAbs(name) || !compose.IsFile(name) && slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(name))
	}) {
		return usagef("skiff manifest apply only takes the names of Compose applications; to add a file, put it into the folder manifests of a server's data directory")
	}
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	request := client.Discovery().RESTClient().Put().AbsPath(manifests.Path)
	for _, name := range c.Args().Slice() {
		request.Param("name", name)
	}
	if _, err := ask(c.Context, request); err != nil {
		return apiError("manifest apply", err)
	}
	fmt.Fprintln(c.App.Writer, "The manifests are being applied again. `skiff manifest list` shows what fails.")
	return nil
}

func removeManifests(c *cli.Context) error {
	if !c.Args().Present() {
		return usagef("skiff manifest remove takes the names of files; `skiff manifest list` lists them")
	}
	api, o, err := manifestAPI(c, "manifest remove")
	if err != nil {
		return err
	}
	request := api.Delete().AbsPath(manifests.Path)
	for _, name := range c.Args().Slice() {
		request.Param("name", storedName(o, name))
	}
	if _, err := ask(c.Context, request); err != nil {
		return apiError("manifest remove", err)
	}
	for _, name := range c.Args().Slice() {
		fmt.Fprintf(c.App.Writer, "Removed %s from the cluster.", storedName(o, name))
		if f := findManifest(o, name); f != nil && len(f.Copies)+len(f.Stale) > 0 {
			fmt.Fprintf(c.App.Writer, " It is still in the folder on %s, and is not used.", strings.Join(slices.Concat(f.Copies, f.Stale), ", "))
		}
		fmt.Fprintln(c.App.Writer)
	}
	fmt.Fprintln(c.App.Writer, "`skiff manifest list` shows the objects that are left behind.")
	return nil
}

// findManifest returns nil if there is no such file. An application is also found by its folder.
func findManifest(o *manifests.Overview, name string) *manifests.StoredFile {
	if i := slices.IndexFunc(o.Files, func(f manifests.StoredFile) bool {
		return f.Name == manifests.FullName(name) || f.Application != nil && f.Name == manifests.ApplicationName(name)
	}); i >= 0 {
		return &o.Files[i]
	}
	return nil
}

func storedName(o *manifests.Overview, name string) string {
	if f := findManifest(o, name); f != nil {
		return f.Name
	}
	return manifests.FullName(name)
}
