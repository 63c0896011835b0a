package main

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var archs = []string{"amd64", "arm64", "arm", "riscv64"}

// builds has the main packages of the programs in a release, as the Makefile, scripts/payload and
// scripts/example build them. If it misses a module that is linked, `make release` fails.
var builds = []struct {
	// tags are used in addition to those in the Makefile.
	cgo, tags string
	programs  map[string]string
}{
	{"0", "", map[string]string{
		"skiff":                           "skiff",
		"skiff/internal/programs/kubectl": "kubectl",
		"skiff/runtime/cni/plugin":        "skiff-cni",
		"skiff/internal/programs/backup":  "skiff-backup",
		"skiff/internal/programs/compose": "skiff-compose",
		"skiff/internal/programs/fence":   "volume-fence",
		"skiff/runtime/shim":              "shim",
		"skiff/test/exampleapp":           "example",
	}},
	{"1", "seccomp,osusergo,runc_nocriu", map[string]string{"github.com/opencontainers/runc": "runc"}},
}

// inventory has components by name and version.
type inventory map[[2]string]*component

func (inv inventory) add(name, version, program, root, dir string) *component {
	c := cmp.Or(inv[[2]string{name, version}], &component{name: name, version: version, root: root})
	inv[[2]string{name, version}] = c
	c.programs, c.dirs = with(c.programs, program), with(c.dirs, dir)
	return c
}

// with adds a value to a sorted set.
func with(set []string, value string) []string {
	if i, found := slices.BinarySearch(set, value); !found {
		return slices.Insert(set, i, value)
	}
	return set
}

// components returns all components, sorted and not yet classified.
func components() ([]*component, error) {
	inv := inventory{}
	for _, add := range []func() error{inv.addModules, inv.addDefinitions, inv.addDashboard, inv.addC} {
		if err := add(); err != nil {
			return nil, err
		}
	}
	return slices.SortedFunc(maps.Values(inv), func(a, b *component) int {
		return cmp.Or(strings.Compare(a.name, b.name), strings.Compare(a.version, b.version))
	}), nil
}

type module struct {
	Path, Version, Dir string
	Main               bool
	Replace            *module
}

type goPackage struct {
	ImportPath, Dir, Root string
	Module                *module
	Deps                  []string
}

// addModules adds the standard library, and the modules that any architecture links.
func (inv inventory) addModules() error {
	makefile, err := os.ReadFile("Makefile")
	if err != nil {
		return err
	}
	tags := regexp.MustCompile(`(?m)^TAGS +:= (\S+)$`).FindSubmatch(makefile)
	if tags == nil {
		return fmt.Errorf("the Makefile has no line that sets TAGS")
	}
	for _, b := range builds {
		for _, arch := range archs {
			args := []string{"list", "-deps", "-json=ImportPath,Dir,Root,Module,Deps", "-tags", string(tags[1]) + "," + b.tags}
			list, err := goJSON[goPackage]([]string{"GOOS=linux", "GOARCH=" + arch, "CGO_ENABLED=" + b.cgo}, slices.AppendSeq(args, maps.Keys(b.programs))...)
			if err != nil {
				return err
			}
			packages := map[string]goPackage{}
			for _, p := range list {
				packages[p.ImportPath] = p
			}
			for main, program := range b.programs {
				for _, path := range append(packages[main].Deps, main) {
					inv.addPackage(packages[path], program)
				}
			}
		}
	}
	return nil
}

func (inv inventory) addPackage(p goPackage, program string) {
	switch {
	case p.ImportPath == "runtime": // stands for the standard library, whose version is the builder's choice
		inv.add("std", unversioned, program, p.Root, p.Root)
	case p.Module != nil && !p.Module.Main:
		m := cmp.Or(p.Module.Replace, p.Module)
		inv.add(m.Path, m.Version, program, m.Dir, p.Dir)
	}
}

// addDefinitions adds the modules whose custom resource definitions skiff embeds, if go.mod does not have them.
func (inv inventory) addDefinitions() error {
	source, err := os.ReadFile("server/controllers/definitions/generate.go")
	if err != nil {
		return err
	}
	for _, match := range regexp.MustCompile(`"([a-z0-9./-]+)@(v[0-9.]+)"`).FindAllStringSubmatch(string(source), -1) {
		inv.add(match[1], match[2], "skiff", "", "") // classify downloads it
	}
	return nil
}

// addDashboard adds the packages of npm that are not only for development. The dashboard has no fonts, and its icons are its own.
func (inv inventory) addDashboard() error {
	const web = "server/dashboard/web"
	data, err := os.ReadFile(filepath.Join(web, "package-lock.json"))
	if err != nil {
		return err
	}
	var lock struct {
		Packages map[string]struct {
			Version string
			Dev     bool
		}
	}
	if err := json.Unmarshal(data, &lock); err != nil {
		return fmt.Errorf("%s/package-lock.json: %w", web, err)
	}
	for path, p := range lock.Packages {
		if _, name, found := strings.CutLast(path, "node_modules/"); found && !p.Dev {
			dir := filepath.Join(web, path)
			inv.add(name, p.Version, "dashboard", dir, dir)
		}
	}
	return nil
}

// cTexts are copies of Debian's files, so that the result does not depend on the machine.
//
//go:embed c
var cTexts embed.FS

// addC adds the C libraries that are linked statically. scripts/c-libraries records their versions in each build.
func (inv inventory) addC() error {
	for name, library := range map[string]struct {
		license  string
		programs []string
	}{
		"glibc":      {"LGPL-2.1-or-later", []string{"container-monitor", "runc"}},
		"libseccomp": {"LGPL-2.1-only", []string{"runc"}},
	} {
		c := &component{name: name, version: unversioned, programs: library.programs, licenses: []string{library.license}}
		for _, file := range []string{name + ".txt", "LGPL-2.1.txt"} {
			content, err := cTexts.ReadFile("c/" + file)
			if err != nil {
				return err
			}
			c.texts = append(c.texts, text{file, string(content)})
		}
		inv[[2]string{name, unversioned}] = c
	}
	return nil
}

// goJSON runs the go command, and returns the objects that it prints.
func goJSON[T any](env []string, args ...string) (all []T, err error) {
	cmd := exec.Command("go", args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), os.Stderr
	out, err := cmd.Output()
	for dec := json.NewDecoder(bytes.NewReader(out)); err == nil && dec.More(); {
		all = append(all, *new(T))
		err = dec.Decode(&all[len(all)-1])
	}
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
	}
	return all, nil
}
