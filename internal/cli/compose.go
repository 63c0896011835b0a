package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"skiff/agent/node"
	"skiff/internal/files/datadir"
	"skiff/internal/files/podfile"
	"skiff/internal/programs"
	"skiff/internal/protocol/compose"
)

func composeCommand() *cli.Command {
	subcommands := []*cli.Command{{
		Name:      "convert",
		Usage:     "print the Kubernetes objects of a Compose project, including its Secrets",
		UsageText: "skiff compose convert [DIR | FILE] [flags]",
		Flags: append(composeFlags(), configFlag(), dataDirFlag(),
			&cli.StringFlag{Name: "namespace", Aliases: []string{"n"}, Usage: "existing namespace for the objects (default: a new one with the project's name)"},
			&cli.StringFlag{Name: "node", Usage: "node that has the project's folder, devices and ports; \"\" publishes ports with load balancers (default: this box)"},
			&cli.StringSliceFlag{Name: "env", Aliases: []string{"e"}, Usage: "NAME=VALUE, or the name of a variable of this shell; others than HOME are not read"},
			&cli.StringSliceFlag{Name: "allow-read", Usage: "folder outside the project's from which it may read files, such as an env_file"},
		),
		Action: runComposeConvert,
	}}
	return &cli.Command{
		Name: "compose", Usage: "convert Docker Compose files", UsageText: subcommands[0].UsageText,
		Subcommands: subcommands, Action: unknownSubcommand("compose", subcommands),
	}
}

// composeFlags are those that docker compose has too.
func composeFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{Name: "file", Aliases: []string{"f"}, Usage: "Compose file; later ones override earlier ones (default: compose.yaml or docker-compose.yml, and its override file)"},
		&cli.StringSliceFlag{Name: "profile", Usage: "profile to turn on (default: COMPOSE_PROFILES in .env)"},
		&cli.StringSliceFlag{Name: "env-file", Usage: "file with variables (default: .env)"},
		&cli.StringFlag{Name: "project-name", Aliases: []string{"p"}, Usage: "name of the project (default: name in the file, or that of its folder)"},
	}
}

func runComposeConvert(c *cli.Context) error {
	request, read, err := composeRequest(c)
	if err != nil {
		return err
	}
	data, err := dataDirDespiteTypos(c)
	if err != nil {
		return err
	}
	if request.Namespace, request.Node = c.String("namespace"), c.String("node"); !c.IsSet("node") {
		if m, _ := datadir.ReadMarker(data); m != nil && m.Node != "" { // only root can read it
			request.Node = m.Node
		} else if request.Node, err = node.HostName(); err != nil {
			return err
		}
	}
	program, err := programPath(data, withHome(os.Environ()), programs.Compose)
	if err != nil {
		return fmt.Errorf("compose convert: %w", err)
	}
	result, err := compose.Run(c.Context, program, request, read)
	if err != nil {
		return err
	}
	for _, warning := range result.Warnings {
		printError(c.App.ErrWriter, fmt.Errorf("warning: %s", warning))
	}
	_, err = io.WriteString(c.App.Writer, result.YAML)
	return err
}

// composeRequest reads the argument and composeFlags. The project may read its own folder, and what the command line
// names: containers may have written to its files.
func composeRequest(c *cli.Context) (r compose.Request, read compose.Reader, err error) {
	if c.NArg() > 1 {
		return r, nil, usagef("%s takes one folder or file; name several files with -f", c.Command.HelpName)
	}
	cwd, err := os.Getwd()
	if err != nil {
		return r, nil, err
	}
	absolute := func(paths ...string) (out []string) {
		for _, path := range paths {
			if !filepath.IsAbs(path) {
				path = filepath.Join(cwd, path)
			}
			out = append(out, filepath.Clean(path))
		}
		return out
	}
	r = compose.Request{
		Dir: absolute(c.Args().First())[0], Files: absolute(c.StringSlice("file")...), EnvFiles: absolute(c.StringSlice("env-file")...),
		Profiles: c.StringSlice("profile"), Project: c.String("project-name"), Environment: composeEnvironment(c),
	}
	if info, err := os.Stat(r.Dir); err != nil {
		return r, nil, usagef("%v; name a Compose file, or its folder", err)
	} else if !info.IsDir() {
		r.Dir, r.Files = filepath.Dir(r.Dir), append([]string{r.Dir}, r.Files...)
	} else if !c.Args().Present() && len(r.Files) > 0 {
		r.Dir = filepath.Dir(r.Files[0])
	}
	return r, composeReader(append(absolute(c.StringSlice("allow-read")...), r.Dir), slices.Concat(r.Files, r.EnvFiles)), nil
}

func composeEnvironment(c *cli.Context) map[string]string {
	env := map[string]string{}
	for _, entry := range append([]string{"HOME"}, c.StringSlice("env")...) {
		name, value, ok := strings.Cut(entry, "=")
		if !ok {
			value, ok = os.LookupEnv(name)
		}
		if ok {
			env[name] = value
		}
	}
	return env
}

// composeReader reads some files, and those below some directories.
func composeReader(dirs, files []string) compose.Reader {
	return func(path string) ([]byte, error) {
		if slices.Contains(files, path) {
			return podfile.Head(path, compose.MaxFileSize+1)
		}
		for _, dir := range dirs {
			if name, err := filepath.Rel(dir, path); err == nil && filepath.IsLocal(name) {
				return compose.Below(dir)(path)
			}
		}
		return nil, errors.New("it is outside of the project's folder: move it there, or add --allow-read " + filepath.Dir(path))
	}
}
