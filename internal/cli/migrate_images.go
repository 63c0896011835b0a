package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"

	"skiff/agent/kubelet/image"
	"skiff/internal/files/datadir"
	"skiff/internal/migrate/k3s"
	"skiff/internal/printable"
	"skiff/internal/protocol/imageshare"
	"skiff/internal/texts"
	"skiff/runtime/containerd"
	"skiff/runtime/containerd/images"
)

// k3sImages says what becomes of the images in k3s's containerd.
type k3sImages struct {
	come []containerd.ForeignImage
	// unused stay behind for lack of space, and incomplete ones in any case.
	unused, incomplete []containerd.ForeignImage
	// space is what those that come need in the data directory, and room what they can have, in bytes.
	space, room int64
}

// Percentages of a disk: k3s evicts pods when less than the first is free, and removes unused images below the second.
const evictsBelow, collectsBelow = 5, 15

// lookAtK3sImages returns the report's lines about images, and how many bytes these need in the data directory.
func lookAtK3sImages(ctx context.Context, node *k3s.Node, dataDir string) (lines []k3s.Line, space int64, err error) {
	if !hasOwnImages(node) {
		return nil, 0, nil
	}
	from, err := containerd.OpenForeign(node.Runtime().Socket, node.Runtime().Root)
	if err != nil {
		return nil, 0, fmt.Errorf("k3s's containerd does not answer: %w; wait until k3s has started", err)
	}
	defer from.Close()
	found, err := chooseImages(ctx, from, dataDir)
	return found.lines(dataDir), found.space, err
}

func hasOwnImages(node *k3s.Node) bool {
	return node.Runtime().Embedded && !node.Settings.Bool("disable-agent")
}

func chooseImages(ctx context.Context, from *containerd.Foreign, dataDir string) (found k3sImages, err error) {
	all, err := from.Images(ctx)
	if err != nil {
		return found, fmt.Errorf("k3s's containerd: %w", err)
	}
	dir := containerd.LayoutFor(dataDir).Root
	var disk syscall.Statfs_t
	for syscall.Statfs(dir, &disk) != nil && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	room := func(percent int64) int64 {
		return (int64(disk.Bavail) - int64(disk.Blocks)*percent/100) * int64(disk.Bsize)
	}
	all = slices.DeleteFunc(all, func(i containerd.ForeignImage) bool { return k3s.IsOwnImage(i.Name()) })
	tight := from.Space(all, dir) > max(room(collectsBelow), room(evictsBelow)-3<<30) // 15% of a large disk is plenty
	for _, img := range all {
		switch {
		case img.Incomplete:
			found.incomplete = append(found.incomplete, img)
		case tight && img.Pulled && !img.Used:
			found.unused = append(found.unused, img)
		default:
			found.come = append(found.come, img)
		}
	}
	found.space, found.room = from.Space(found.come, dir), room(evictsBelow)
	return found, nil
}

func (k k3sImages) lines(dataDir string) (lines []k3s.Line) {
	add := func(of []containerd.ForeignImage, o k3s.Outcome, text string) {
		var names []string
		for _, img := range of {
			names = append(names, printable.Text(img.Name()))
		}
		if len(names) > 0 {
			lines = append(lines, k3s.Line{What: "images (" + texts.Some(names, 3) + ")", Source: "containerd", Outcome: o, Text: text})
		}
	}
	if k.space > k.room {
		add(k.come, k3s.Blocks, fmt.Sprintf("they need %s in %s, and k3s evicts pods when less than %d%% of a disk is free; free %s",
			printable.Bytes(k.space), dataDir, evictsBelow, printable.Bytes(k.space-k.room)))
	} else {
		add(k.come, k3s.Kept, "they need "+printable.Bytes(k.space)+", and no download; for an hour, pods keep them even with imagePullPolicy Always, so that the move upgrades nothing")
	}
	add(slices.DeleteFunc(slices.Clone(k.come), func(i containerd.ForeignImage) bool { return !i.Discarded }), k3s.Kept,
		"k3s only has them unpacked: they run, but cannot be exported, backed up or sent to other nodes")
	add(k.unused, k3s.Lost, "no container uses them, and space is short; they are pulled again when a pod needs them")
	add(k.incomplete, k3s.Lost, "they are incomplete, or not for this box; they are pulled when a pod needs them")
	return lines
}

// takeK3sImages brings k3s's images into the data directory, while k3s runs and Skiff does not. The archives in its
// folder images must have been copied. A process can only run containerd once, and not fully stop it, so a child does this.
func takeK3sImages(ctx context.Context, node *k3s.Node, dataDir string, progress io.Writer) error {
	if !hasOwnImages(node) {
		return nil
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "/proc/self/exe", "migrate", "take-images", dataDir, node.Runtime().Socket, node.Runtime().Root, node.KubeletDir())
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = progress, &stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("take k3s's images: %s (%w)", strings.TrimSpace(stderr.String()), err)
	}
	return nil
}

func takeImagesCommand() *cli.Command {
	return &cli.Command{Name: "take-images", Hidden: true, Action: func(c *cli.Context) error {
		if c.NArg() != 4 {
			return usagef("this is a step of `skiff migrate k3s`, run that instead")
		}
		args := c.Args().Slice()
		from, err := containerd.OpenForeign(args[1], args[2])
		if err != nil {
			return err
		}
		defer from.Close()
		return takeImages(c.Context, from, args[3], args[0], c.App.Writer)
	}}
}

func takeImages(ctx context.Context, from *containerd.Foreign, kubeletDir, dataDir string, out io.Writer) error {
	dir, err := datadir.Open(dataDir, datadir.Replace)
	if err != nil {
		return err
	}
	defer dir.Close()
	found, err := chooseImages(ctx, from, dataDir)
	if err != nil {
		return err
	}
	// The records come first, so that no private image is ever there without one.
	if err := recordImages(found.come, kubeletDir, dataDir); err != nil {
		return err
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	conf, err := containerd.Prepare(dataDir, log)
	if err != nil {
		return err
	}
	conf.KeepFree = func(size, _ int64) (int64, int64) { return size * evictsBelow / 100, 0 }
	daemon, err := containerd.New(conf)
	if err != nil {
		return err
	}
	defer daemon.Close()
	var taken []containerd.ForeignImage
	for i, img := range found.come {
		fmt.Fprintf(out, "image %d of %d: %s\n", i+1, len(found.come), printable.Text(img.Name()))
		switch err := daemon.TakeOver(ctx, from, img); {
		case err == nil:
			taken = append(taken, img)
		case img.Pulled && !img.Used && !errors.Is(err, syscall.ENOSPC): // k3s may just have removed it
			fmt.Fprintf(out, "it stays behind, and is pulled when a pod needs it: %v\n", err)
		default:
			return fmt.Errorf("image %s: %w", img.Name(), err)
		}
	}
	// Otherwise, the first start would import the archives, and give their tags back to what may be older images.
	archives := images.NewDirImporter(dataDir, daemon, log)
	if files, _ := os.ReadDir(archives.Dir); len(files) > 0 { // most boxes have no such folder
		if err := archives.Sync(ctx); err != nil {
			fmt.Fprintln(out, err)
		}
		for _, img := range taken {
			if err := daemon.TakeOver(ctx, from, img); err != nil {
				return fmt.Errorf("image %s: %w", img.Name(), err)
			}
		}
	}
	// The hour in which pods keep their images begins now.
	return errors.Join(daemon.SyncImages(ctx), image.Inherit(dataDir, nil))
}

// recordImages tells the kubelet which images it may collect, and which pods may use them.
func recordImages(all []containerd.ForeignImage, kubeletDir, dataDir string) error {
	restricted, err := k3s.RestrictedPulls(kubeletDir)
	if err != nil {
		return err
	}
	var records []image.Inherited
	for _, img := range all {
		public := true
		for _, name := range img.Names {
			r := image.Inherited{ID: img.ID, Repository: imageshare.Repository(name)}
			secrets, private := restricted[k3s.Pull{ID: r.ID, Repository: r.Repository}]
			r.Imported, r.Everyone, r.Secrets = !img.Pulled && !private, !private, secrets
			records, public = append(records, r), public && !private
		}
		if public { // a pod can also name an image by its ID
			records = append(records, image.Inherited{ID: img.ID, Repository: imageshare.Repository(img.ID), Everyone: true})
		}
	}
	return image.Inherit(dataDir, records)
}
