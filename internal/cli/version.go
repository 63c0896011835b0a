package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	containerdversion "github.com/containerd/containerd/v2/version"
	"github.com/urfave/cli/v2"
	apimachineryversion "k8s.io/apimachinery/pkg/version"
	"sigs.k8s.io/yaml"

	"skiff/internal/licenses"
	"skiff/internal/programs"
	"skiff/internal/version"
)

func versionCommand() *cli.Command {
	return &cli.Command{
		Name:      "version",
		Usage:     "print the versions of skiff and its embedded components",
		UsageText: "skiff version [--output json|yaml | --licenses]",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "output format: json or yaml (default: text)"},
			&cli.BoolFlag{Name: "licenses", Usage: "print the licenses and notices of everything that skiff contains", DisableDefaultText: true},
		},
		Action: printVersion,
	}
}

// versions is the output of `skiff version`.
type versions struct {
	// Skiff is the version of skiff.
	Skiff string `json:"skiff"`
	// Kubernetes is what the API server reports at /version.
	Kubernetes apimachineryversion.Info `json:"kubernetes"`
	// Containerd is the version of the embedded containerd.
	Containerd string `json:"containerd"`
	// Programs are the embedded executables; empty if skiff was built without them.
	Programs []program `json:"programs"`
}

type program struct {
	Name string `json:"name"`
	// Version is the upstream project's version; empty for Skiff's own programs.
	Version string `json:"version,omitempty"`
	SHA256  string `json:"sha256,omitempty"`
	// Path is only set for a program of the box, which a packager has chosen instead of an embedded one.
	Path string `json:"path,omitempty"`
}

func readVersions() (versions, error) {
	v := versions{Skiff: version.Skiff, Kubernetes: version.Info(), Programs: []program{}}
	// The library appends "+unknown" to its version.
	v.Containerd, _, _ = strings.Cut(semantic(containerdversion.Version), "+")
	if programs.Available() != nil {
		return v, nil
	}
	entries, err := programs.Entries()
	if err != nil {
		return v, fmt.Errorf("version: %w", err)
	}
	for _, e := range entries {
		p := program{Name: e.Name, SHA256: e.SHA256, Path: e.Path}
		if e.Version != "" {
			p.Version = semantic(e.Version)
		}
		v.Programs = append(v.Programs, p)
	}
	return v, nil
}

func semantic(version string) string { return "v" + strings.TrimPrefix(version, "v") }

func printVersion(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	if c.Bool("licenses") {
		if c.IsSet("output") {
			return usagef("output: the licenses are only available as text")
		}
		_, err := fmt.Fprint(c.App.Writer, licenses.Text, programs.CLibraries())
		return err
	}
	v, err := readVersions()
	if err != nil {
		return err
	}
	switch output := c.String("output"); output {
	case "":
		return v.write(c.App.Writer)
	case "json":
		enc := json.NewEncoder(c.App.Writer)
		enc.SetIndent("", "  ")
		return enc.Encode(v)
	case "yaml":
		b, err := yaml.Marshal(v)
		if err != nil {
			return err
		}
		_, err = c.App.Writer.Write(b)
		return err
	default:
		return usagef("output: unknown format %q, expected json or yaml", output)
	}
}

// write writes the versions as a table.
func (v versions) write(w io.Writer) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	row := func(name, value string) { fmt.Fprintf(table, "%s\t%s\n", name, value) }
	row("skiff", v.Skiff)
	if v.Kubernetes.GitCommit != "" {
		row("commit", v.Kubernetes.GitCommit+" of "+v.Kubernetes.BuildDate)
	}
	row("kubernetes", v.Kubernetes.GitVersion)
	row("go", strings.TrimPrefix(v.Kubernetes.GoVersion, "go")+" "+v.Kubernetes.Platform)
	row("containerd", v.Containerd)
	for _, p := range v.Programs {
		if text := p.Version + p.Path; text != "" { // it has at most one of them
			row(p.Name, text)
		}
	}
	if len(v.Programs) == 0 {
		row("runc, kubectl", "not embedded: "+programs.ErrMissing.Error())
	}
	return table.Flush()
}
