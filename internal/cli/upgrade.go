package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"

	"skiff/internal/cli/status"
	"skiff/internal/files/datadir"
	"skiff/internal/host/runstate"
	"skiff/internal/release"
	member "skiff/internal/upgrade"
	"skiff/server/controllers/upgrade"
)

func upgradeCommand() *cli.Command {
	return &cli.Command{
		Name:      "upgrade",
		Usage:     "upgrade all servers and agents of the cluster",
		UsageText: "skiff upgrade FILE... [flags]\nskiff upgrade VERSION [flags]\nskiff upgrade",
		Description: `FILE is the archive of a release, skiff-ARCH.tar.gz; name one for each architecture in the cluster.
With VERSION, a server downloads them. The servers and then the agents are upgraded one at a time,
after a backup. A node on which the new version does not become Ready returns to the old one.

The cluster does the work, and continues if you press Ctrl-C. Without arguments, the command shows
the progress again.`,
		Flags: append(adminFlags(),
			&cli.StringFlag{Name: "mirror", Usage: "URL of a directory with the archives of VERSION (default: the project's releases)"},
			&cli.StringFlag{Name: "window", Usage: `when nodes may restart, [DAYS] START-END [ZONE]: "Sat,Sun 02:00-04:00 Europe/Berlin" (default: at once)`},
			&cli.StringFlag{Name: "agent-selector", Usage: "label selector for the agents to upgrade (default: all)"},
			&cli.DurationFlag{Name: "timeout", Value: 5 * time.Minute, Usage: "time for the new version to become Ready on a node"},
			&cli.BoolFlag{Name: "no-wait", Usage: "do not show the progress"},
		),
		Action: runUpgrade,
	}
}

func runUpgrade(c *cli.Context) error {
	spec, err := upgradeSpec(c)
	if err != nil {
		return err
	}
	files, err := upgradeTarget(c, &spec)
	if err != nil {
		return err
	}
	if !c.Args().Present() {
		return showRunningUpgrade(c)
	}
	client, err := upgradeClient(c)
	if err != nil {
		return err
	}
	if err := beginUpgrade(c, client, spec, files); err != nil || c.Bool("no-wait") {
		return err
	}
	return followUpgrade(c.Context, c.App.Writer, client.Get)
}

func upgradeClient(c *cli.Context) (client upgrade.Client, err error) {
	cfg, err := adminConfig(c)
	if err != nil {
		return client, err
	}
	cfg.Timeout, cfg.WarningHandler = 15*time.Second, rest.NoWarnings{} // those of servers that restart
	api, err := dynamic.NewForConfig(cfg)
	if err != nil {
		return client, err
	}
	return upgrade.NewClient(api), nil
}

// restartPatience is how long the command waits for the server on this box if an upgrade may be restarting it.
const restartPatience = 30 * time.Second

// showRunningUpgrade follows the Upgrade that exists already.
func showRunningUpgrade(c *cli.Context) error {
	deadline := time.Now()
	if mayBeRestarting(c) {
		deadline = deadline.Add(restartPatience)
	}
	for ; ; time.Sleep(followInterval) {
		client, err := upgradeClient(c)
		if err == nil {
			if _, err = client.Get(c.Context); err == nil {
				return followUpgrade(c.Context, c.App.Writer, client.Get)
			}
			if apierrors.IsNotFound(err) && (isAbout(err, upgrade.Name) || time.Now().After(deadline)) {
				return usagef("there is no upgrade to show; start one with `skiff upgrade FILE` or `skiff upgrade VERSION`")
			}
			err = apiError("upgrade", err)
		}
		if time.Now().After(deadline) || c.Context.Err() != nil {
			return err
		}
	}
}

// mayBeRestarting reports whether this box is in an upgrade, or in the start that ends it.
func mayBeRestarting(c *cli.Context) bool {
	data, err := dataDir(c)
	if err != nil {
		return false
	}
	if _, err := os.Stat(filepath.Join(data, member.RecordFile)); err == nil {
		return true
	}
	box, err := status.ReadInstance(data)
	return err == nil && box.State != nil && (box.Running && box.State.Phase != runstate.Ready || !box.Running && time.Since(box.State.Since) < time.Second)
}

// upgradeSpec returns what the flags say.
func upgradeSpec(c *cli.Context) (spec upgrade.Spec, err error) {
	spec = upgrade.Spec{Mirror: c.String("mirror"), AgentSelector: c.String("agent-selector"), TimeoutSeconds: int64(c.Duration("timeout").Seconds())}
	if spec.Window, err = parseWindow(c.String("window")); err != nil {
		return spec, usagef("window: %w", err)
	}
	if _, err := labels.Parse(spec.AgentSelector); err != nil {
		return spec, usagef("agent-selector: %w", err)
	}
	if spec.TimeoutSeconds < 1 {
		return spec, usagef("timeout: must be 1s or more")
	}
	return spec, nil
}

// parseWindow reads [DAYS] START-END [ZONE]. It returns nil for "".
func parseWindow(text string) (*upgrade.Window, error) {
	words := strings.Fields(text)
	if len(words) == 0 {
		return nil, nil
	}
	w, ok := &upgrade.Window{}, false
	if len(words) > 1 && !strings.Contains(words[0], ":") {
		w.Days, words = strings.Split(words[0], ","), words[1:]
	}
	if w.Start, w.End, ok = strings.Cut(words[0], "-"); !ok || len(words) > 2 {
		return nil, fmt.Errorf("%q is not like 02:00-04:00, or Sat,Sun 22:00-05:00 Europe/Berlin", text)
	}
	if len(words) == 2 {
		w.TimeZone = words[1]
	}
	_, err := w.Opens(time.Now())
	return w, err
}

// upgradeTarget sets the version from the arguments. If they are files, it verifies and returns them.
func upgradeTarget(c *cli.Context, spec *upgrade.Spec) (map[release.Archive]string, error) {
	if c.Args().Len() == 1 && release.CheckVersion(c.Args().First()) == nil {
		spec.Version = c.Args().First()
		return nil, nil
	}
	files := map[release.Archive]string{}
	for _, path := range c.Args().Slice() {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			return nil, usagef("upgrade: %s is a directory; name the archives in it, skiff-ARCH.tar.gz", path)
		}
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, usagef("upgrade: %s is neither a file nor a version like v0.3.0", path)
		}
		if err != nil {
			return nil, fmt.Errorf("upgrade: %w", err)
		}
		a, err := release.ReadArchive(f, io.Discard)
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, fmt.Errorf("upgrade: %s: %w", path, err)
		}
		if spec.Version != "" && a.Version != spec.Version {
			return nil, usagef("upgrade: %s has %s, but the previous file has %s; name the archives of one release", path, a.Version, spec.Version)
		}
		spec.Version, files[a] = a.Version, path
	}
	return files, nil
}

// beginUpgrade gives the archives to the server on this box, and writes the Upgrade.
func beginUpgrade(c *cli.Context, client upgrade.Client, spec upgrade.Spec, files map[release.Archive]string) error {
	box, err := status.ReadInstance(c.String(flagDataDir))
	if err != nil {
		return fmt.Errorf("upgrade: %w", err)
	}
	local := box.Running && box.Role() == datadir.Server
	if len(files) > 0 && (!local || box.Hidden) {
		return errors.New("upgrade: the cluster gets the archives from the server on this box: run this as root on a server, or name a VERSION")
	}
	// The controller checks all servers, but a mistake should not replace the last Upgrade.
	if local && box.Marker != nil && !c.IsSet(flagKubeconfig) && (len(files) > 0 || adminKubeconfig(c) != "") {
		if err := release.CheckStep(box.Marker.Skiff, spec.Version); err != nil {
			return fmt.Errorf("upgrade: %w", err)
		}
	}
	if err := putArchives(c.App.Writer, box.DataDir, files); err != nil {
		return err
	}
	return retry.RetryOnConflict(retry.DefaultRetry, func() error { return putUpgrade(c, client, spec) })
}

// putArchives copies archives to the data directory, and says what is verified of them.
func putArchives(w io.Writer, dataDir string, files map[release.Archive]string) error {
	for a, path := range files {
		f, err := os.Open(path)
		if err == nil {
			err = errors.Join(member.Archives(dataDir).Put(a, f), f.Close())
		}
		if err != nil {
			return fmt.Errorf("upgrade: %s: %w", path, err)
		}
		fmt.Fprintf(w, "%s has Skiff %s. Its executable has a valid signature; its other files are neither verified nor installed.\n", path, a)
	}
	return nil
}

func putUpgrade(c *cli.Context, client upgrade.Client, spec upgrade.Spec) error {
	u, err := client.Get(c.Context)
	switch {
	case apierrors.IsNotFound(err):
		u = &upgrade.Upgrade{}
	case err != nil:
		return apiError("upgrade", err)
	case u.Status.Phase == upgrade.Upgrading && u.Spec.Version != spec.Version:
		return fmt.Errorf("upgrade: the cluster is being upgraded to %s: wait for that with `skiff upgrade`, or end it with `skiff kubectl delete upgrade %s`", u.Spec.Version, upgrade.Name)
	}
	// Settings stay until they are given again, so that a retry does not restart nodes outside of the window.
	was := u.Spec
	u.Spec, u.Spec.MinReadySeconds, u.Spec.Attempt = spec, was.MinReadySeconds, was.Attempt+1
	if was.Version == spec.Version {
		keepUnset(c, "mirror", &u.Spec.Mirror, was.Mirror)
		keepUnset(c, "window", &u.Spec.Window, was.Window)
		keepUnset(c, "agent-selector", &u.Spec.AgentSelector, was.AgentSelector)
		keepUnset(c, "timeout", &u.Spec.TimeoutSeconds, was.TimeoutSeconds)
	}
	if _, err = client.Put(c.Context, u); apierrors.IsNotFound(err) {
		return errors.New("upgrade: the servers are too old for this command, or run without controllers: upgrade each box with `skiff install`")
	} else if err != nil {
		return apiError("upgrade", err)
	}
	return nil
}

func keepUnset[T any](c *cli.Context, flag string, value *T, was T) {
	if !c.IsSet(flag) {
		*value = was
	}
}
