package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/urfave/cli/v2"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"skiff/agent/join"
	"skiff/internal/cli/check"
	"skiff/internal/cli/status"
	"skiff/internal/files/datadir"
)

func statusCommand() *cli.Command {
	return &cli.Command{
		Name:      "status",
		Usage:     "show what is running on this box, what is wrong, and what to do",
		UsageText: "skiff status [--all] [-o json]",
		Description: `The exit code is 0 if nothing is wrong, 1 if there are problems, 3 if the server or agent is not running or
not ready yet, and 4 if only root can read the status.`,
		Flags:  withHiddenSettings(append(adminFlags(), jsonFlag(), &cli.BoolFlag{Name: "all", Usage: "show all problems in full, not only the first ones"})),
		Action: runStatus,
	}
}

// withHiddenSettings adds the flags of the server and the agent, which only variables and the configuration
// file set.
func withHiddenSettings(flags []cli.Flag) []cli.Flag {
	have := flagNames(flags) // once: Names runs a regular expression, and every command pays for this
	for _, f := range append(serverFlags(), agentOwnFlags()...) {
		if names := f.Names(); !slices.Contains(have, names[0]) {
			flags, have = append(flags, hidden(f)), append(have, names...)
		}
	}
	return flags
}

// statusTime limits the time for questions to a cluster that may not work.
const statusTime = 12 * time.Second

func runStatus(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	asJSON, err := wantsJSON(c)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, statusTime)
	defer cancel()
	options, err := statusOptions(c)
	if err != nil {
		return fmt.Errorf("status: %w", err)
	}
	report := status.Look(ctx, options)
	report.ToMove = withCommands(report.ToMove)
	if report.All = c.Bool("all"); asJSON {
		err = report.WriteJSON(c.App.Writer)
	} else {
		err = report.Write(c.App.Writer, options.Now)
	}
	if err != nil {
		return fmt.Errorf("status: %w", err)
	}
	if code := report.ExitCode(); code != status.ExitOK {
		return exitCode(code)
	}
	return nil
}

// statusOptions collects what the command line knows about the box.
func statusOptions(c *cli.Context) (status.Options, error) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the report has what matters
	defer func(w io.Writer) { c.App.ErrWriter = w }(c.App.ErrWriter)
	c.App.ErrWriter = io.Discard
	o := status.Options{Now: time.Now()}
	configErr := loadConfig(c)
	unreadable := errors.Is(configErr, fs.ErrPermission)
	if !unreadable {
		o.Misconfigured = configErr
		_, _ = dataDirDespiteTypos(c) // the report has the error
	}
	dir, err := filepath.Abs(c.String(flagDataDir))
	if err != nil {
		return o, err
	}
	if o.Instance, err = status.ReadInstance(dir); err != nil {
		return o, err
	}
	o.Instance.FindCommands()
	planned := serverBox
	switch o.Instance.Role() {
	case "":
		o.Instance.Hidden = o.Instance.Hidden || unreadable // the configuration may name another data directory
		if cfg, err := adminConfig(c); err == nil && cmp.Or(c.String(flagKubeconfig), os.Getenv(clientcmd.RecommendedConfigPathEnvVar)) != "" {
			o.Client, err = kubernetes.NewForConfig(cfg) // of a cluster elsewhere
			return o, err
		}
		return o, nil
	case datadir.Agent:
		planned, o.Client = agentBox, nodeClient(&o.Instance)
	default:
		if cfg, err := adminConfig(c); err == nil {
			cfg.WarningHandler = rest.NoWarnings{} // the report has what matters
			if o.Client, err = kubernetes.NewForConfig(cfg); err != nil {
				return o, err
			}
		}
	}
	box, err := planned(c)
	if err == nil {
		o.Checks = check.All(box)
	} else if o.Misconfigured == nil && !errors.Is(err, fs.ErrPermission) {
		o.Misconfigured = err
	}
	return o, nil
}

// nodeClient returns a client with the permissions of an agent's node, nil if only root may read its
// credentials.
func nodeClient(i *status.Instance) kubernetes.Interface {
	if i.Marker == nil {
		return nil
	}
	identity, err := join.Resume(filepath.Join(i.DataDir, "agent"), i.Marker.Node)
	if err != nil {
		return nil
	}
	client, err := kubernetes.NewForConfig(identity.RESTConfig())
	if err != nil {
		return nil
	}
	return client
}
