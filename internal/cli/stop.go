package cli

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/urfave/cli/v2"

	"skiff/agent/node"
	"skiff/internal/files/datadir"
	"skiff/runtime/containerd"
	"skiff/runtime/instance"
)

func stopCommand() *cli.Command {
	return &cli.Command{
		Name:      "stop",
		Usage:     "stop skiff, or also its pods as at a shutdown",
		UsageText: "skiff stop [--all]",
		Description: `Containers and the ingress proxy keep running when only the server or agent stops. --all stops them as
at a shutdown of the box, and unmounts their volumes, so that the data directory can be copied or its
disk unmounted. The next start of skiff, also at boot, starts the pods again.`,
		Flags:  []cli.Flag{configFlag(), dataDirFlag(), &cli.BoolFlag{Name: "all", Usage: "stop the pods as well, gracefully", DisableDefaultText: true}},
		Action: func(c *cli.Context) error { return runStop(c, c.Bool("all")) },
	}
}

func killallCommand() *cli.Command {
	return &cli.Command{
		Name:      "killall",
		Usage:     "the same as stop --all",
		UsageText: "skiff killall",
		Flags:     []cli.Flag{configFlag(), dataDirFlag()},
		Action:    func(c *cli.Context) error { return runStop(c, true) },
	}
}

func runStop(c *cli.Context, all bool) error {
	if err := noArguments(c); err != nil {
		return err
	}
	dir, err := dataDirDespiteTypos(c)
	if err != nil {
		return err
	}
	if err := requireRoot(commandLine(c)); err != nil {
		return err
	}
	if err := stopInstance(c.Context, dir, all); err != nil {
		return fmt.Errorf("%s: %w", c.Command.Name, err)
	}
	if all {
		fmt.Fprintf(c.App.Writer, "Nothing is running from %s any more.\n", dir)
	} else {
		fmt.Fprintln(c.App.Writer, "Skiff has stopped. Containers keep running; `skiff stop --all` stops them.")
	}
	return nil
}

func stopInstance(ctx context.Context, dir string, all bool) error {
	marker, err := datadir.ReadMarker(dir)
	if err != nil {
		return err
	}
	if marker == nil && containerd.DataDirOf(instance.Of(dir)) == "" { // otherwise it was moved away or deleted
		return usagef("%s is not a skiff data directory: name it with --data-dir", dir)
	}
	service, err := installedService(dir)
	if err != nil {
		return err
	}
	owner, err := mayStop(dir, service)
	if err != nil {
		return err
	}
	if all && owner != nil && os.WriteFile(stopAllFile(dir, owner.PID), nil, 0o600) == nil { // or else they only get SIGTERM
		defer os.Remove(stopAllFile(dir, owner.PID))
	}
	if err := stopProcess(ctx, service, owner); err != nil || !all {
		return err
	}
	if marker != nil {
		lock, err := datadir.Lock(dir, datadir.Killall)
		if err != nil {
			return err
		}
		defer lock.Close()
	}
	return node.StopContainers(ctx, dir)
}

// stopProcess stops the service or the owner, which may both be nil, and waits for as long as the pods need.
func stopProcess(ctx context.Context, service *installed, owner *datadir.Owner) error {
	if service != nil {
		if err := service.system.Stop(ctx, service.record.Service()); err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
	if owner == nil {
		return nil
	}
	return owner.Stop(ctx)
}
