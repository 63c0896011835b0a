package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	imageref "github.com/distribution/reference"
	"github.com/urfave/cli/v2"

	"skiff/internal/files/datadir"
	"skiff/internal/migrate/docker"
	"skiff/internal/migrate/intake"
	"skiff/internal/programs"
	"skiff/internal/protocol/compose"
	"skiff/proxy/lb"
	"skiff/server/manifests"
	"skiff/server/manifests/application"
	"skiff/server/manifests/fileset"
)

func migrateComposeCommand() *cli.Command {
	return &cli.Command{
		Name:      "compose",
		Usage:     "take over a Compose project from the Docker on this box, with its volumes and images",
		UsageText: "skiff migrate compose DIR [--dry-run] [--yes]",
		Description: `This first reports what comes along, and asks. Then it stops the project's containers, copies their volumes, and
links DIR into the manifests folder. If the services that ran are not ready in time, Docker runs them again.

Docker's volumes and images are not changed; ` + "`skiff migrate undo`" + ` goes back to them.`,
		Flags: append([]cli.Flag{
			toggle(flagDryRun, "only print the report"), yesFlag(), timeoutFlag(),
			&cli.StringFlag{Name: "docker-socket", Value: docker.DefaultSocket, Usage: "socket of Docker"},
		}, adminFlags()...),
		Action: migrateCompose,
	}
}

func migrateCompose(c *cli.Context) error {
	if c.NArg() != 1 {
		return usagef("usage: %s", c.Command.UsageText)
	}
	dir, err := projectDir(c.Args().First())
	if err != nil {
		return err
	}
	i, err := newImporter(c)
	if err != nil {
		return err
	}
	defer i.lock.Close()
	if marker, _ := datadir.ReadMarker(i.box.DataDir); marker.Role == datadir.Agent {
		return errors.New("only servers run Compose folders, and this box is an agent: use `skiff compose convert`")
	}
	r, err := i.resume(&importRecord{Docker: &docker.Record{Dir: dir}}, func(r *importRecord) bool { return r.Docker != nil && r.Docker.Dir == dir })
	if err != nil {
		return err
	}
	r.Docker.Socket = c.String("docker-socket")
	m := i.dockerMove(r)
	plan, err := m.Look(c.Context)
	if err != nil {
		return err
	}
	const warning = "The project is down from when its containers are stopped until its volumes are copied and it has started here."
	return i.carryOut(r, &plan.Report, warning, func(ctx context.Context) error {
		err := m.Run(ctx, plan)
		if err == nil {
			i.box.Say("The project runs in Skiff. Do not run `docker compose up` for it any more: both would write to its bind mounts.")
			i.box.Say("`skiff migrate undo %s` goes back to Docker.", r.name())
		}
		return err
	}, m.Undo)
}

// projectDir returns the folder that an argument names, or that of the file, without links.
func projectDir(arg string) (string, error) {
	dir, err := filepath.Abs(arg)
	if err != nil {
		return "", err
	}
	if compose.IsFile(dir) {
		dir = filepath.Dir(dir)
	}
	if !slices.ContainsFunc(compose.FileNames(), func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil
	}) {
		return "", usagef("%s has no compose.yaml or docker-compose.yml: name the project's folder, or give its file that name", dir)
	}
	return filepath.EvalSymlinks(dir)
}

func (i *importer) dockerMove(r *importRecord) *docker.Move {
	return &docker.Move{Docker: docker.Dial(r.Docker.Socket), Skiff: &composeServer{importer: i}, Box: i.box, Record: r.Docker, Save: i.saver(r)}
}

// composeServer is a docker.Skiff. It converts and checks with the server's own code.
type composeServer struct {
	*importer
	// last is the last conversion, of the folder name.
	last *application.Converted
	name string
}

func (s *composeServer) converter() *application.Converter {
	return &application.Converter{Client: s.box.Client, Server: s.box.Node, DataDir: s.box.DataDir}
}

func (s *composeServer) Convert(ctx context.Context, dir, name string, how docker.Conversion) (result *compose.Result, files []string, err error) {
	program, err := programPath(s.box.DataDir, withHome(os.Environ()), programs.Compose)
	if err != nil {
		return nil, nil, err
	}
	converter := s.converter()
	converter.Run = func(ctx context.Context, request compose.Request, read compose.Reader) (*compose.Result, error) {
		if request.Built = how.Built || how.Everything; how.Everything {
			request.Profiles = []string{"*"}
		}
		result, err = compose.Run(ctx, program, request, func(path string) ([]byte, error) {
			if how.SkiffFile != "" && path == filepath.Join(request.Dir, compose.SkiffFile) {
				return []byte(how.SkiffFile), nil
			}
			return read(path)
		})
		return result, err
	}
	s.name = name
	if s.last, err = converter.Convert(ctx, application.Source{Path: dir, Name: path.Join(datadir.ManifestsDir, name)}); err != nil {
		return nil, nil, err
	}
	for file := range maps.Keys(s.last.Files) {
		if !filepath.IsAbs(file) {
			file = filepath.Join(dir, file)
		}
		files = append(files, file)
	}
	return result, files, nil
}

func (s *composeServer) Check(ctx context.Context, freed []compose.Port) error {
	_, overview, err := manifestAPI(s.Context, "list the manifests")
	if err != nil {
		return err
	}
	var others []*fileset.File
	var before *fileset.App
	for _, f := range overview.Files {
		if f.Name == manifests.ApplicationName(s.name) && slices.Contains(f.Copies, s.box.Node) { // from an interrupted run
			before = f.Application
		} else if f.Application != nil {
			others = append(others, &fileset.File{Name: f.Name, App: f.Application})
		}
	}
	converter := s.converter()
	converter.Listeners = func(protocol string) ([]netip.AddrPort, error) {
		all, err := lb.Listeners(protocol)
		return slices.DeleteFunc(all, func(at netip.AddrPort) bool {
			return slices.ContainsFunc(freed, func(p compose.Port) bool { return p.Protocol == protocol && p.Port == int32(at.Port()) })
		}), err
	}
	return converter.Check(ctx, s.last, before, others)
}

func (s *composeServer) Apply(ctx context.Context, name string) error {
	_, err := ask(ctx, s.box.Client.Discovery().RESTClient().Put().AbsPath(manifests.Path).Param("name", name))
	return err
}

func (s *composeServer) Remove(ctx context.Context, name string) error {
	api, file := s.box.Client.Discovery().RESTClient(), manifests.ApplicationName(name)
	if _, err := ask(ctx, api.Delete().AbsPath(manifests.Path).Param("name", file)); intake.IgnoreNotFound(err) != nil {
		return err
	}
	return s.box.Await(ctx, func() error {
		switch o, err := manifestOverview(ctx, api, "list the manifests"); {
		case err != nil:
			return intake.Pendingf("%v", err)
		case slices.Contains(o.Removing, file):
			return intake.Pendingf("the leader is still applying %s: see `skiff status`", fileset.Title(file))
		}
		return nil
	})
}

func (s *composeServer) ImageIDs(ctx context.Context, name string) (ids []string, err error) {
	ref, err := imageref.ParseDockerRef(name)
	if err != nil {
		return nil, fmt.Errorf("image %s: %w", name, err)
	}
	client, err := imagesClient(s.Context)
	if err != nil {
		return nil, err
	}
	list, err := client.List(ctx)
	for _, image := range list {
		if slices.Contains(image.Names, ref.String()) || slices.Contains(image.Digests, ref.String()) {
			ids = append(ids, image.ID)
			for _, digest := range image.Digests { // the ID in a Docker that keeps its images in containerd
				ids = append(ids, digest[strings.LastIndex(digest, "@")+1:])
			}
		}
	}
	return ids, err
}

func (s *composeServer) ImportImage(ctx context.Context, archive io.Reader, name string) error {
	client, err := imagesClient(s.Context)
	if err == nil {
		_, err = client.Import(ctx, archive, []string{name})
	}
	return err
}
