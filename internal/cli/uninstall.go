package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/internal/files/datadir"
	"skiff/internal/host/hostnet"
	"skiff/internal/host/mounts"
	"skiff/proxy"
	"skiff/proxy/overlay"
	"skiff/runtime/instance"
)

const flagDeleteData = "delete-data"

func uninstallCommand() *cli.Command {
	return &cli.Command{
		Name:      "uninstall",
		Usage:     "stop skiff and its containers, and remove it; volumes and backups stay",
		UsageText: "skiff uninstall [--yes] [--delete-data]",
		Description: `A server or node leaves its cluster first; the last server's cluster is removed with it. Then this
stops the server or agent that uses the data directory, and removes the containers with their
networks, mounts and cgroups, the kernel rules, the cluster's state and the kubeconfig. It also removes
what ` + "`skiff install`" + ` created: the service, the configuration and the executable. A service that
you created yourself must be disabled first.

Volumes, their trash and backups stay, and a new installation offers to take them over. Files that
skiff did not create always stay, also in its own folders.`,
		Flags: append([]cli.Flag{
			configFlag(), dataDirFlag(),
			&cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask for confirmation", DisableDefaultText: true},
			&cli.BoolFlag{Name: flagDeleteData, Usage: "also delete this box's volumes, their trash and the backups in the data directory, for good", DisableDefaultText: true},
			&cli.BoolFlag{Name: "force", Usage: "continue if a disk is missing, or a server cannot leave its cluster; the others may then lose quorum and become read-only", DisableDefaultText: true},
		}, kubeconfigFlags("administrator's kubeconfig, if data-dir does not record its path")...),
		Action: runUninstall,
	}
}

func runUninstall(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	dir, err := dataDir(c)
	if err != nil {
		return err
	}
	if err := requireRoot("skiff uninstall"); err != nil {
		return err
	}
	if err := checkNoMigration(dir); err != nil {
		return fmt.Errorf("uninstall: %w; nothing was removed", err)
	}
	if err := datadir.CheckDisks(dir); err != nil && !c.Bool("force") {
		return fmt.Errorf("uninstall: %w; nothing was removed", err)
	}
	service, err := installedService(dir)
	if err != nil {
		return fmt.Errorf("uninstall: %w", err)
	}
	data := findKept(c.Context, dir)
	marker, err := mustBeOurs(dir, service != nil || !data.isEmpty())
	if err != nil {
		return err
	}
	if c.Bool(flagDeleteData) && data.volumesErr != nil && marker != nil {
		return fmt.Errorf("uninstall: %w; nothing was removed", data.volumesErr)
	}
	owner, err := mayStop(dir, service)
	if err != nil {
		return fmt.Errorf("uninstall: %w", err)
	}
	leaving, err := planLeaving(c.Context, dir, marker, owner != nil, c.Bool("force"))
	if err != nil {
		return fmt.Errorf("uninstall: %w", err)
	}
	defer leaving.close()
	if !c.Bool("yes") {
		if err := confirm(c, data, leaving.what(), owner); err != nil {
			return err
		}
	}
	notes, err := leaving.run(c.Context) // while the server still votes
	if err != nil {
		return fmt.Errorf("uninstall: %w", err)
	}
	if err := service.stop(c.Context); err != nil {
		return fmt.Errorf("uninstall: %w", err)
	}
	lock, err := takeOver(c.Context, dir, owner)
	if err != nil {
		return fmt.Errorf("uninstall: %w", err)
	}
	defer lock.Close()
	kubeconfig := cmp.Or(c.String(flagKubeconfig), c.String(flagWriteKubeconfig))
	r := remover{dir: dir, marker: marker, what: leaving.what(), kubeconfig: kubeconfig, removeService: removeNetwork(dir), notes: notes, deleteData: c.Bool(flagDeleteData)}
	if err := r.run(c.Context); err != nil {
		return fmt.Errorf("uninstall: %w", err)
	}
	left, err := service.remove(c.Context)
	if err == nil {
		// The service shares the directory of the configuration file, and restores a file that it has changed.
		err = r.removeOutside()
	}
	if err != nil {
		return fmt.Errorf("uninstall: %w", err)
	}
	r.notes = append(r.notes, left...)
	r.report(c.Context, c.App.Writer)
	return nil
}

// removeNetwork returns a function that removes the rules for services and the overlay link. It
// keeps the rules while a node of another data directory runs here, because they belong to that
// node.
func removeNetwork(dir string) func([]netip.Addr) error {
	return func(clusterDNS []netip.Addr) error {
		link := instance.Of(dir).Overlay()
		host, err := hostnet.LockNetwork()
		if taken := (*hostnet.InUseError)(nil); errors.As(err, &taken) {
			return overlay.Remove(link)
		}
		if err != nil {
			return err
		}
		defer host.Close()
		return errors.Join(proxy.Remove(clusterDNS), overlay.Remove(link))
	}
}

// mayStop returns the server or agent that uses the directory, nil if there is none. It returns an
// error if systemd would start it again. service is what `skiff install` has made for the directory.
func mayStop(dir string, service *installed) (*datadir.Owner, error) {
	owner, err := datadir.OwnerOf(dir)
	if err != nil || owner == nil {
		return nil, err
	}
	if unit := owner.Unit(); unit != "" && service == nil {
		return nil, fmt.Errorf("%s is used by %s, which is the systemd service %s; run `systemctl disable --now %s` first", dir, owner, unit, unit)
	}
	return owner, nil
}

func confirm(c *cli.Context, data kept, what string, owner *datadir.Owner) error {
	if !isTerminal(os.Stdin) {
		return usagef("uninstall: there is no terminal to ask for confirmation; pass --yes to remove %s and everything that runs from it", what)
	}
	stops := ""
	if owner != nil {
		stops = fmt.Sprintf("stops %s, ", owner)
	}
	fmt.Fprintf(c.App.Writer, "This %sstops all containers of %s, and deletes its state and images.\n", stops, what)
	if lines := data.list(); len(lines) > 0 {
		fate := "It keeps"
		if c.Bool(flagDeleteData) {
			fate = "It also deletes, for good"
		}
		fmt.Fprintf(c.App.Writer, "%s:\n  %s\n", fate, strings.Join(lines, "\n  "))
	}
	if !typesYes(c) {
		return errors.New("uninstall: nothing was removed")
	}
	return nil
}

// typesYes asks the user at the terminal to confirm what was printed.
func typesYes(c *cli.Context) bool {
	fmt.Fprint(c.App.Writer, "Type yes to continue: ")
	answer, err := bufio.NewReader(os.Stdin).ReadString('\n')
	return err == nil && strings.TrimSpace(answer) == "yes"
}

// stopTimeout is longer than the 10 s that a server or an agent may take.
const stopTimeout = 20 * time.Second

// takeOver stops the owner and takes its lock, so that no other process uses the directory. It
// returns nil if the directory does not exist.
func takeOver(ctx context.Context, dir string, owner *datadir.Owner) (*os.File, error) {
	if err := stopOwner(ctx, owner); err != nil {
		return nil, err
	}
	if _, err := os.Stat(dir); os.IsNotExist(err) || mounts.CheckPresent(dir) != nil {
		return nil, nil
	}
	return datadir.Lock(dir, datadir.Uninstall)
}

// stopOwner stops the process that uses a data directory, which is nil if there is none.
func stopOwner(ctx context.Context, owner *datadir.Owner) error {
	if owner == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	return owner.Stop(ctx)
}
