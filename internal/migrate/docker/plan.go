package docker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"skiff/internal/files/paths"
	"skiff/internal/files/safepath"
	"skiff/internal/migrate/intake"
	"skiff/internal/printable"
	"skiff/internal/protocol/compose"
)

// Plan is what a move would do.
type Plan struct {
	Report intake.Report
	result *compose.Result
	// containers are the project's, in the order in which they start.
	containers []*container
	images     []namedImage
	fills      []*fill
	newClaims  []string
	// skiffFile is what compose.SkiffFile has to have, "" if nothing is missing.
	skiffFile string
}

type namedImage struct {
	name string
	image
}

// planner makes a Plan.
type planner struct {
	*Plan
	*Move
	// others are the containers that are not the project's.
	others []*container
	// files are those that the converter reads, without links, and built the services whose images Docker builds.
	files, built []string
	// needs has the bytes that are written, by directory.
	needs map[string]int64
}

// Look compares what Docker has with the project's files, and finds Record.Project. It changes nothing.
func (m *Move) Look(ctx context.Context) (*Plan, error) {
	p := &planner{Plan: &Plan{}, Move: m, needs: map[string]int64{}}
	for _, step := range []func(context.Context) error{p.checkDaemon, p.findContainers, p.convert, p.check, p.planImages, p.planVolumes} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	if len(p.containers)+len(p.fills)+len(p.images) == 0 {
		return nil, fmt.Errorf("there is nothing of project %s in Docker; to run it without data: ln -s %s %s", m.Record.Project, m.Record.Dir, m.link())
	}
	if err := intake.CheckRoom(p.needs); err != nil {
		p.Report.Add(intake.Blocks, "%v", err)
	}
	p.describe()
	return p.Plan, nil
}

func (p *planner) checkDaemon(ctx context.Context) error {
	var info struct{ SecurityOptions []string }
	if err := p.Docker.get(ctx, "/info", &info); err != nil {
		return err
	}
	if slices.Contains(info.SecurityOptions, "name=userns") || slices.Contains(info.SecurityOptions, "name=rootless") {
		return errors.New("this Docker is rootless or has userns-remap, so its files have other owners than the containers expect here: copy them with tar from inside the containers")
	}
	return nil
}

// findContainers goes by the folder, because the project may have been named with -p.
func (p *planner) findContainers(ctx context.Context) error {
	all, err := p.Docker.containers(ctx)
	if err != nil {
		return err
	}
	projects := map[string]bool{}
	for _, c := range all {
		if dir := c.Config.Labels[labelDir]; dir != "" && paths.Resolve(dir) == p.Record.Dir {
			projects[c.Config.Labels[labelProject]] = true
		}
	}
	switch names := slices.Sorted(maps.Keys(projects)); {
	case p.Record.Project != "":
	case len(names) > 1:
		return fmt.Errorf("%s has the projects %s: give each a folder of its own, or remove those that you do not need", p.Record.Dir, strings.Join(names, " and "))
	case len(names) == 1:
		p.Record.Project = names[0]
	default:
		result, _, err := p.Skiff.Convert(ctx, p.Record.Dir, filepath.Base(p.Record.Dir), Conversion{Built: true})
		if err != nil {
			return err
		}
		p.Record.Project = result.Project
	}
	if name := p.Record.Project; name != filepath.Base(name) || strings.HasPrefix(name, ".") {
		return fmt.Errorf("%q is not the name of a project", name)
	}
	for _, c := range slices.Backward(all) {
		if c.Config.Labels[labelProject] == p.Record.Project && c.Config.Labels[labelOneOff] != "True" {
			p.containers = append(p.containers, c)
		} else {
			p.others = append(p.others, c)
		}
	}
	p.containers = startOrder(p.containers)
	return nil
}

// startOrder puts containers after those that they depend on.
func startOrder(containers []*container) (order []*container) {
	seen := map[*container]bool{}
	var visit func(c *container)
	visit = func(c *container) {
		if seen[c] {
			return
		}
		seen[c] = true
		for dependency := range strings.SplitSeq(c.Config.Labels[labelDependsOn], ",") { // db:service_healthy:false
			service, _, _ := strings.Cut(dependency, ":")
			for _, other := range containers {
				if other.service() == service {
					visit(other)
				}
			}
		}
		order = append(order, c)
	}
	for _, c := range containers {
		visit(c)
	}
	return order
}

func serviceIn(result *compose.Result, name string) *compose.Service {
	if i := slices.IndexFunc(result.Services, func(s compose.Service) bool { return s.Name == name }); i >= 0 {
		return &result.Services[i]
	}
	return nil
}

// ran reports whether a container runs, or did until an interrupted run stopped it.
func (p *planner) ran(c *container) bool {
	return c.State.Running || slices.ContainsFunc(p.Record.Containers, func(was Container) bool { return was.ID == c.ID && was.Running })
}

// convert converts the project, with a compose.SkiffFile for what only Docker knows.
func (p *planner) convert(ctx context.Context) error {
	dir, name := p.Record.Dir, p.Record.Project
	result, files, err := p.Skiff.Convert(ctx, dir, name, Conversion{Built: true})
	if err != nil {
		return err
	}
	for _, file := range files {
		p.files = append(p.files, paths.Resolve(file))
	}
	p.checkFiles()
	services, everything := slices.Clone(result.Services), (*compose.Result)(nil)
	for _, c := range p.containers {
		if !p.ran(c) || serviceIn(&compose.Result{Services: services}, c.service()) != nil {
			continue
		}
		if everything == nil {
			if everything, _, err = p.Skiff.Convert(ctx, dir, name, Conversion{Everything: true}); err != nil {
				return fmt.Errorf("container %s runs, and is not in the default profile: set COMPOSE_PROFILES in .env, or stop it", c.Name)
			}
		}
		if s := serviceIn(everything, c.service()); s != nil {
			services = append(services, *s)
		} else {
			p.Report.Add(intake.Blocks, "container %s runs, but the project's files have no service %s: add that, or remove the container", c.Name, c.service())
		}
	}
	for _, s := range services {
		if s.Build {
			p.built = append(p.built, s.Name)
		}
	}
	if p.skiffFile = skiffFile(name, result, services); p.skiffFile != "" {
		if _, err := os.Lstat(filepath.Join(dir, compose.SkiffFile)); err == nil {
			return fmt.Errorf("%s is never overwritten: add this to it\n%s", filepath.Join(dir, compose.SkiffFile), strings.TrimSpace(strings.TrimPrefix(p.skiffFile, heading)))
		}
		p.Report.Add(intake.Changes, "%s is added to the folder, for the project's name, its profiles or its built images. Docker ignores it", compose.SkiffFile)
	}
	if p.result, _, err = p.Skiff.Convert(ctx, dir, name, Conversion{SkiffFile: p.skiffFile}); err == nil && p.result.Project != name {
		return fmt.Errorf("the project is %s in Docker, and %s in its files: set COMPOSE_PROJECT_NAME=%[1]s in .env", name, p.result.Project)
	}
	return err
}

const heading = "# Written by `skiff migrate compose`. Skiff reads this file after the others; Docker ignores it.\n"

// skiffFile returns what turns the plain conversion into one of a project with this name and these services.
func skiffFile(name string, plain *compose.Result, services []compose.Service) string {
	quote := func(s string) string {
		text, _ := yaml.Marshal(s) // a string always encodes
		return strings.TrimSpace(string(text))
	}
	var top, all string
	if plain.Project != name {
		top = "name: " + quote(name) + "\n"
	}
	for _, s := range services {
		var own string
		if serviceIn(plain, s.Name) == nil {
			own += "    profiles: !reset []\n"
		}
		if s.Build {
			own += "    build: !reset null\n    image: " + quote(s.Image) + "\n    pull_policy: never\n"
		}
		if own != "" {
			all += "  " + quote(s.Name) + ":\n" + own
		}
	}
	if all != "" {
		top += "services:\n" + all
	}
	if top == "" {
		return ""
	}
	return heading + top
}

// checkFiles checks that Docker has got no files with -f or --env-file that Skiff does not read.
func (p *planner) checkFiles() {
	for _, c := range p.containers {
		for label, advice := range map[string]string{labelFiles: "list the project's files as COMPOSE_FILE=a.yaml:b.yaml in .env", labelEnvFiles: "make .env a link to it"} {
			for file := range strings.FieldsFuncSeq(c.Config.Labels[label], func(r rune) bool { return r == ',' }) {
				if !filepath.IsAbs(file) {
					file = filepath.Join(p.Record.Dir, file)
				}
				if _, err := os.Stat(file); err == nil && !slices.Contains(p.files, paths.Resolve(file)) {
					p.Report.Add(intake.Blocks, "Docker runs the project with %s, which Skiff would not read: %s", file, advice)
				}
			}
		}
	}
}

func published(c *container) (ports []compose.Port) {
	for key, bindings := range c.NetworkSettings.Ports {
		_, protocol, _ := strings.Cut(key, "/")
		for _, b := range bindings {
			number, _ := strconv.ParseUint(b.HostPort, 10, 16)
			ports = append(ports, compose.Port{Service: c.service(), HostIP: b.HostIP, Protocol: strings.ToUpper(protocol), Port: int32(number)})
		}
	}
	return ports
}

// check finds what would be in the application's way.
func (p *planner) check(ctx context.Context) error {
	if _, err := os.Lstat(p.link()); err == nil && p.Record.Phase != intake.Starting {
		p.Report.Add(intake.Blocks, "%s exists: remove it if that application may go", p.link())
		return nil
	}
	var freed []compose.Port
	for _, c := range p.containers {
		if freed = append(freed, published(c)...); c.State.Running && p.Record.Phase == intake.Starting {
			p.Report.Add(intake.Blocks, "container %s has been started since the copy: run `skiff migrate undo %s`, and move again", c.Name, p.Record.Project)
		}
	}
	for _, c := range p.others {
		if c.State.Running && c.Config.Labels[labelProject] == p.Record.Project {
			p.Report.Add(intake.Blocks, "container %s of `docker compose run` still runs: wait for it, or stop it", c.Name)
		}
		for _, held := range published(c) { // Docker need not have a program that listens there
			if slices.ContainsFunc(p.result.Ports, func(own compose.Port) bool {
				return own.Port == held.Port && own.Protocol == held.Protocol && (own.HostIP == "" || held.HostIP == "0.0.0.0" || own.HostIP == held.HostIP)
			}) {
				p.Report.Add(intake.Blocks, "port %d is taken by container %s: publish another port, or stop that", held.Port, c.Name)
			}
		}
	}
	err := p.Skiff.Check(ctx, freed)
	if refusal, ok := errors.AsType[*compose.Refusal](err); ok {
		p.Report.Add(intake.Blocks, "%v", refusal)
		return nil
	}
	return err
}

// planImages prefers the image that a container has to the one that its name stands for now: it fits the data.
func (p *planner) planImages(ctx context.Context) error {
	for _, s := range p.result.Services {
		source := s.Image
		if i := slices.IndexFunc(p.containers, func(c *container) bool { return c.service() == s.Name }); i >= 0 {
			source = p.containers[i].Image
		}
		found, err := p.Docker.image(ctx, source)
		here, errHere := p.Skiff.ImageIDs(ctx, s.Image)
		same := slices.IndexFunc(p.images, func(i namedImage) bool { return i.name == s.Image })
		switch {
		case errHere != nil:
			return errHere
		case errors.Is(err, errNotFound) && len(here) == 0 && slices.Contains(p.built, s.Name):
			p.Report.Add(intake.Blocks, "the image of service %s has not been built: run `docker compose build %[1]s`", s.Name)
		case errors.Is(err, errNotFound):
		case err != nil:
			return fmt.Errorf("look at image %s: %w", s.Image, err)
		case slices.Contains(here, found.ID) || same >= 0 && p.images[same].ID == found.ID:
		case same >= 0:
			p.Report.Add(intake.Blocks, "containers run different versions of %s: run `docker compose up -d` first", s.Image)
		case len(here) > 0:
			p.Report.Add(intake.Blocks, "Skiff has another version of %s than service %s: name the version in the file, or run `skiff images remove %[1]s` if nothing here needs it", s.Image, s.Name)
		default:
			p.images, p.needs[p.Box.DataDir] = append(p.images, namedImage{s.Image, found}), p.needs[p.Box.DataDir]+2*found.Size // packed and unpacked
			p.Report.Add(intake.Comes, "image %s (%s)", s.Image, printable.Bytes(found.Size))
		}
	}
	return nil
}

func (p *planner) describe() {
	var services []string
	for _, s := range p.result.Services {
		services = append(services, s.Name)
		if !slices.ContainsFunc(p.containers, func(c *container) bool { return c.service() == s.Name && p.ran(c) }) {
			p.Report.Add(intake.Changes, "Service %s does not run in Docker, and is started here, as by `docker compose up`", s.Name)
		}
	}
	p.Report.Add(intake.Comes, "services %s, in namespace %s", strings.Join(services, ", "), p.result.Namespace)
	for _, warning := range p.result.Warnings {
		p.Report.Add(intake.Changes, "%s", warning)
	}
	p.Report.Add(intake.Changes, "%s stays where it is, and %s links to it: go on editing its files there", p.Record.Dir, p.link())
	if who := safepath.Stranger(p.Record.Dir); who != "" {
		p.Report.Add(intake.Access, "%s, and so controls the cluster", who)
	}
	if tables, _ := os.ReadFile("/proc/net/ip_tables_names"); strings.Contains(string(tables), "filter") {
		p.Report.Add(intake.Changes, "This box has rules of iptables-legacy, which Skiff cannot see. If they are Docker's, they drop the pods' packets: see \"Firewalls\" in docs/guides/networking.md")
	}
}
