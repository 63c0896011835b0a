package cli

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"k8s.io/client-go/tools/clientcmd"

	"skiff/internal/migrate/intake"
	"skiff/internal/migrate/remote"
)

const flagFromKubeconfig = "from-kubeconfig"

// sourceFlags name namespaces of another cluster.
func sourceFlags(usage string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: flagFromKubeconfig, Usage: usage},
		&cli.StringFlag{Name: "from-context", Usage: "context in that kubeconfig (default: its current one)"},
		&cli.StringSliceFlag{Name: "namespace", Aliases: []string{"n"}, Usage: "namespace of that cluster"},
	}
}

func remoteFlags() []cli.Flag {
	return slices.Concat(sourceFlags("bring namespaces from another cluster into the running Skiff, by default all with applications"), []cli.Flag{
		&cli.StringFlag{Name: "copy-image", Value: remote.DefaultImage, Usage: "image of the pods that read the volumes in that cluster"},
		toggle("keep-existing", "use objects that exist here with other content, as they are"),
	}, kubeconfigFlags("Skiff's kubeconfig, on an agent (default: that of the server in data-dir)"))
}

// expandMigrate turns `migrate --from-kubeconfig` into `migrate k3s --from-kubeconfig`. As flags of the group, its flags
// would be accepted before any command, and ignored.
func expandMigrate(args []string) []string {
	if len(args) > 2 && args[1] == "migrate" && strings.HasPrefix(args[2], "-") &&
		slices.ContainsFunc(args, func(a string) bool { return strings.HasPrefix(a, "--"+flagFromKubeconfig) }) {
		return slices.Insert(slices.Clone(args), 2, "k3s")
	}
	return args
}

// checkNoSourceFlags refuses the flags that only have a meaning with another cluster.
func checkNoSourceFlags(c *cli.Context) error {
	for _, name := range []string{"from-context", "namespace", "copy-image", "keep-existing"} {
		if c.IsSet(name) {
			return usagef("--%s needs --from-kubeconfig", name)
		}
	}
	return nil
}

// connectSource connects to the source of a record, and completes that.
func connectSource(ctx context.Context, r *remote.Record) (remote.Cluster, error) {
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(&clientcmd.ClientConfigLoadingRules{ExplicitPath: r.Kubeconfig}, &clientcmd.ConfigOverrides{CurrentContext: r.Context})
	config, err := loader.ClientConfig()
	if err != nil {
		return remote.Cluster{}, fmt.Errorf("read the source's kubeconfig %s: %w", r.Kubeconfig, err)
	}
	if raw, err := loader.RawConfig(); err == nil && r.Context == "" {
		r.Context = raw.CurrentContext
	}
	source, err := remote.Connect(config)
	if err != nil || r.Source != "" {
		return source, err
	}
	if r.Source, err = source.ID(ctx); err != nil && strings.Contains(config.Host, "//127.0.0.1") {
		return source, fmt.Errorf("%s names the server %s, which is this box: put the other box's address there (%w)", r.Kubeconfig, config.Host, err)
	} else if err != nil {
		return source, fmt.Errorf("cannot use the source at %s: %w", config.Host, err)
	}
	return source, nil
}

// sourceRecord reads sourceFlags.
func sourceRecord(c *cli.Context) (*remote.Record, error) {
	if err := noArguments(c); err != nil {
		return nil, err
	} else if c.String(flagFromKubeconfig) == "" {
		return nil, usagef("--from-kubeconfig needs a file")
	}
	path, err := filepath.Abs(c.String(flagFromKubeconfig))
	return &remote.Record{Kubeconfig: path, Context: c.String("from-context"), Namespaces: slices.Compact(slices.Sorted(slices.Values(c.StringSlice("namespace"))))}, err
}

func (i *importer) remoteMove(r *importRecord, source remote.Cluster) (*remote.Move, error) {
	config, err := adminConfig(i.Context)
	if err != nil {
		return nil, err
	}
	target, err := remote.Connect(config)
	return &remote.Move{Source: source, Target: target, Box: i.box, Image: remote.DefaultImage, Record: r.Remote, Save: i.saver(r)}, err
}

func migrateRemote(c *cli.Context) error {
	if c.IsSet("server") {
		return usagef("--server is for a further box of the k3s here, and cannot be combined with --from-kubeconfig")
	}
	wanted, err := sourceRecord(c)
	if err != nil {
		return err
	}
	i, err := newImporter(c)
	if err != nil {
		return err
	}
	defer i.lock.Close()
	source, err := connectSource(c.Context, wanted)
	if err != nil {
		return err
	}
	r, err := i.resume(&importRecord{Remote: wanted}, func(r *importRecord) bool {
		return r.Remote != nil && r.Remote.Source == wanted.Source &&
			(slices.Equal(r.Remote.Namespaces, wanted.Namespaces) || len(wanted.Namespaces) == 0 && r.phase() != intake.Moved)
	})
	if err != nil {
		return err
	}
	r.Remote.Kubeconfig, r.Remote.Context = wanted.Kubeconfig, wanted.Context
	m, err := i.remoteMove(r, source)
	if err != nil {
		return err
	}
	if own, _ := m.Target.ID(c.Context); own == wanted.Source {
		return fmt.Errorf("%s leads to this cluster: pass the kubeconfig of the other one, with its address", wanted.Kubeconfig)
	}
	m.Image, m.KeepExisting = c.String("copy-image"), c.Bool("keep-existing")
	plan, err := m.Look(c.Context)
	if err != nil {
		return err
	}
	const warning = "The applications are down from when the source is stopped until their volumes are copied and they have started here."
	return i.carryOut(r, &plan.Report, warning, func(ctx context.Context) error {
		err := m.Run(ctx, plan)
		if err == nil {
			i.box.Say("The applications run here. The source keeps its objects and volumes; `skiff migrate undo %s` goes back to them.", r.name())
		}
		return err
	}, m.Undo)
}

// remoteUndo prints the objects that have changed since a move, and returns what undoes it.
func (i *importer) remoteUndo(r *importRecord) (func(context.Context) error, error) {
	source, err := connectSource(i.Context.Context, r.Remote)
	if err != nil {
		return nil, err
	}
	m, err := i.remoteMove(r, source)
	if err != nil || r.phase() != intake.Moved {
		return m.Undo, err
	}
	changes, err := m.Changes(i.Context.Context)
	if len(changes) > 0 {
		i.box.Say("These objects differ from those in the source. Changes do not go back, so save what you need of them:")
	}
	for _, change := range changes {
		i.box.Say("%s: %s", change.Kind, change.Object)
	}
	return m.Undo, err
}

// startSource is the way back without this box's record, or without its Skiff.
func startSource(c *cli.Context) error {
	r, err := sourceRecord(c)
	if err != nil {
		return err
	} else if len(r.Namespaces) == 0 {
		return usagef("name the namespaces that are to start in the source with --namespace")
	}
	source, err := connectSource(c.Context, r)
	if err != nil {
		return err
	}
	fmt.Fprintln(c.App.Writer, "This only starts the namespaces in the source. Make sure that they no longer run in Skiff; if that works, use `skiff migrate undo` without --from-kubeconfig.")
	if err := agree(c); err != nil {
		return err
	}
	m := &remote.Move{Source: source, Box: intake.Box{Timeout: c.Duration("timeout"), Out: c.App.Writer}, Image: remote.DefaultImage, Record: r}
	if err := m.StartSource(c.Context); err != nil {
		return errors.Join(err, errors.New("correct that, and run this again"))
	}
	m.Box.Say("The source starts the pods again.")
	return nil
}
