package cli

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"skiff/agent/node"
	"skiff/internal/files/datadir"
	"skiff/runtime/containerd"
	"skiff/runtime/instance"
)

func killallCommand() *cli.Command {
	return &cli.Command{
		Name:      "killall",
		Usage:     "stop skiff and its containers, and delete nothing",
		UsageText: "skiff killall",
		Description: `Containers and the ingress proxy keep running when only the server or agent stops. This stops them as
well (by force after 10 s), and unmounts their volumes, so that the data directory can be copied or its
disk unmounted. The next start of skiff, also at boot, starts the pods again.`,
		Flags:  []cli.Flag{configFlag(), dataDirFlag()},
		Action: runKillall,
	}
}

func runKillall(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	dir, err := dataDir(c)
	if err != nil {
		return err
	}
	if err := requireRoot("skiff killall"); err != nil {
		return err
	}
	if err := killAll(c, dir); err != nil {
		return fmt.Errorf("killall: %w", err)
	}
	fmt.Fprintf(c.App.Writer, "Nothing is running from %s any more.\n", dir)
	return nil
}

func killAll(c *cli.Context, dir string) error {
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
	if service != nil {
		if err := service.system.Stop(c.Context, service.record.Service()); err != nil {
			return err
		}
	}
	if err := stopOwner(c.Context, owner); err != nil {
		return err
	}
	if marker != nil {
		lock, err := datadir.Lock(dir, datadir.Killall)
		if err != nil {
			return err
		}
		defer lock.Close()
	}
	return node.StopContainers(c.Context, dir)
}
