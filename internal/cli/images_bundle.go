package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sirupsen/logrus"
	"github.com/urfave/cli/v2"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet"
	"skiff/internal/files/datadir"
	"skiff/internal/printable"
	"skiff/internal/programs"
	"skiff/internal/protocol/helmchart"
	"skiff/runtime/containerd/bundle"
	"skiff/runtime/containerd/registry"
)

// bundleMemory limits the process that renders charts, in bytes.
const bundleMemory = 1 << 30

func bundleCommand() *cli.Command {
	return &cli.Command{
		Name: "bundle", Usage: "download the images of manifests and Helm charts into an archive, without a server",
		UsageText: "skiff images bundle FILE SOURCE...   (manifests, charts, their directories, URLs of charts)",
		Flags: []cli.Flag{
			configFlag(), dataDirFlag(), platformFlag("platform of the boxes, such as linux/arm64; that of this box by default"),
			&cli.StringSliceFlag{Name: "values", Usage: "file with values for the charts among the sources"},
			&cli.StringSliceFlag{Name: "image", Usage: "additional image, such as one that an operator starts"},
			&cli.StringFlag{Name: "docker-config", Usage: "Docker's config.json with credentials"},
			&cli.BoolFlag{Name: "dry-run", Usage: "only print the images; FILE can be left out", DisableDefaultText: true},
		},
		Action: bundleImages,
	}
}

func bundleImages(c *cli.Context) error {
	path, sources := c.Args().First(), c.Args().Tail()
	// Otherwise, a manifest would be overwritten if somebody forgets the file.
	isArchive := slices.ContainsFunc([]string{".tar", ".tar.gz", ".tar.zst"}, func(suffix string) bool { return strings.HasSuffix(path, suffix) })
	if c.Bool("dry-run") && !isArchive {
		sources = c.Args().Slice()
	}
	if !isArchive && !c.Bool("dry-run") || len(sources)+len(c.StringSlice("image")) == 0 {
		return usagef("skiff images bundle takes a file that ends in .tar, .tar.gz or .tar.zst, and then manifests or charts")
	}
	data, err := dataDir(c)
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	search := &helmchart.ImageSearch{Sources: sources, ValuesFiles: c.StringSlice("values"), StaticDir: filepath.Join(data, datadir.StaticDir)}
	if file := c.String("docker-config"); file != "" {
		if search.DockerConfig, err = os.ReadFile(file); err != nil {
			return fmt.Errorf("docker-config: %w", err)
		}
	}
	if err := writeBundle(c, path, data, search); err != nil {
		return fmt.Errorf("images bundle: %s", printable.Text(err.Error()))
	}
	return nil
}

func writeBundle(c *cli.Context, path, data string, search *helmchart.ImageSearch) error {
	kubectl, err := programPath(data, withHome(os.Environ()), programs.Kubectl)
	if err != nil {
		return err
	}
	found, err := helmchart.Run(c.Context, kubectl, helmchart.Request{Images: search, Memory: bundleMemory}, nil)
	if err != nil {
		return err
	}
	b, err := bundle.New(append(found.Images, c.StringSlice("image")...), c.StringSlice("platform"))
	if err != nil {
		return err
	}
	if c.Bool("dry-run") {
		_, err := fmt.Fprintln(c.App.Writer, strings.Join(b.Names, "\n"))
		return err
	}
	// Other users than root cannot look into the data directory of a server.
	b.Registries = slices.DeleteFunc(registry.On(data), func(dir string) bool { _, err := os.ReadDir(dir); return err != nil })
	b.Credentials = func(name string) ([]*runtimeapi.AuthConfig, error) {
		return kubelet.PullCredentials(name, search.DockerConfig)
	}
	logrus.SetOutput(io.Discard) // containerd logs each server that it tries
	b.Added = func(name string) { fmt.Fprintln(c.App.Writer, name) }
	return writeArchive(path, func(w io.Writer) error { return b.Write(c.Context, w) })
}
