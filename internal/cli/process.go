package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"syscall"

	"github.com/urfave/cli/v2"

	"skiff/agent/kubelet/nodeshutdown"
	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/host/memory"
	"skiff/internal/host/vitals"
	"skiff/internal/upgrade"
	"skiff/internal/version"
	"skiff/runtime/instance"
)

// argumentsKey is the key in the app's metadata for the arguments as the user gave them.
const argumentsKey = "arguments"

// runProcess makes this process a server or an agent, which run runs. An upgrade may stop that, and replace
// the process with another executable.
func runProcess(c *cli.Context, as datadir.Role, dataDir string, box *vitals.Monitor, pods *nodeshutdown.Manager, run func(context.Context, *reporter, *upgrade.Member) error) error {
	if err := requireRoot("skiff " + string(as)); err != nil {
		return err
	}
	if err := cmp.Or(datadir.CheckDisks(dataDir), checkNotAbandoned(c, dataDir)); err != nil {
		err = fmt.Errorf("data-dir: %w", err)
		publishState(dataDir, as).End(err)
		return err
	}
	setUmask()
	defer ignoreHangups()()
	memory.StartGCPacer()
	memory.LimitReadahead()
	if !c.Bool("profiling") {
		runtime.MemProfileRate = 0 // the samples add up to several MiB, and are never freed
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(c.Context))
	defer stop()
	executable, _ := os.Executable() // without it, the member says that it cannot be upgraded
	args, _ := c.App.Metadata[argumentsKey].([]string)
	member := upgrade.New(upgrade.Config{
		Role: as, DataDir: dataDir, RunDir: instance.Of(dataDir).RunDir(), Executable: executable, Version: version.Skiff,
		Args: args, Env: os.Environ(), Packaged: install.IsPackaged, Stop: stop,
		CheckConfig: func() error { return checkConfig(as, args) },
	})
	if stopped, err := resumeUpgrade(c, member); stopped || err != nil {
		return err
	}
	show, err := newReporter(c, dataDir, as)
	if err != nil {
		return err
	}
	defer context.AfterFunc(c.Context, func() {
		stopPodsAtShutdown(ctx, pods, show, box.AnnounceShutdown)
		stop()
	})()
	show.restarting = member.Restarting
	show.offers = offerKept(ctx, dataDir)
	warnOfReadableSecrets(c)
	followMove(dataDir)
	err = stopInTime(ctx, stopPatience, dataDir, func(ctx context.Context) error { return run(ctx, show, member) })
	box.Close()
	err = show.finish(locate(c, datadir.ExplainUnwritable(err)))
	if err == nil {
		rememberDisks(dataDir) // those that were mounted in the meantime
	}
	if !member.Restarting() || c.Context.Err() != nil {
		return err
	}
	if err != nil {
		slog.Warn("failed to stop cleanly before the restart", "err", err)
	}
	return member.Restart()
}

// resumeUpgrade tries another version if that is due. Meanwhile, this process is still the service's main one.
func resumeUpgrade(c *cli.Context, member *upgrade.Member) (stopped bool, err error) {
	notify := newNotifier()
	defer notify.close()
	return member.Resume(c.Context, func(version string) {
		_ = setUpLog(c, c.App.ErrWriter, slog.LevelDebug) // the flags have been validated
		notify.status("trying " + version)
		notify.watch()
	})
}

// checkConfig reads the arguments and the configuration again, like the next start.
func checkConfig(as datadir.Role, args []string) error {
	app := newApp(io.Discard, io.Discard)
	app.Command(string(as)).Action = locating(func(c *cli.Context) (err error) {
		if as == datadir.Agent {
			_, err = agentConfig(c, true)
		} else {
			_, err = serverConfig(c)
		}
		return err
	})
	return app.Run(flagsFirst(app, slices.Clone(args)))
}

// ignoreHangups keeps a service running when a program asks it, or its containerd, to reload. With a terminal, the signal means
// that this was closed. signal.Ignore would be inherited by containers.
func ignoreHangups() (stop func()) {
	if tty, err := os.Open("/dev/tty"); err == nil {
		tty.Close()
		return func() {}
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		for range hangups {
			slog.Warn("ignoring SIGHUP; restart skiff to apply changed settings")
		}
	}()
	return func() {
		signal.Stop(hangups)
		close(hangups)
	}
}
