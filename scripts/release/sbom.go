package main

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// sbomName is the software bill of materials, in CycloneDX's format.
const sbomName = "skiff.cdx.json"

// sbom collects components and what they depend on.
type sbom struct {
	installed installedFunc
	// libraries has each library once, by its package URL.
	libraries map[string]cdx.Component
	programs  []cdx.Component
	depends   []cdx.Dependency
}

// writeSBOM lists the modules that are linked into skiff and the executables inside of it, as the Go
// toolchain has recorded them in these files.
func (r *release) writeSBOM() error {
	b := sbom{installed: r.installed, libraries: map[string]cdx.Component{}}
	var skiffs []string
	for _, arch := range r.archs {
		if err := b.addSkiff(r, arch); err != nil {
			return err
		}
		skiffs = append(skiffs, executable(arch))
	}
	libraries := slices.SortedFunc(maps.Values(b.libraries), func(x, y cdx.Component) int { return strings.Compare(x.BOMRef, y.BOMRef) })
	components := append(b.programs, libraries...)
	depends := append([]cdx.Dependency{{Ref: "skiff", Dependencies: &skiffs}}, b.depends...)
	bom := cdx.NewBOM()
	bom.Metadata = &cdx.Metadata{
		Timestamp: r.date.UTC().Format(time.RFC3339),
		Component: &cdx.Component{
			BOMRef: "skiff", Type: cdx.ComponentTypeApplication, Name: "skiff", Version: r.version,
			Licenses: &cdx.Licenses{{License: &cdx.License{ID: "Apache-2.0"}}},
		},
	}
	bom.Components, bom.Dependencies = &components, &depends
	return writeFile(filepath.Join(r.dist, sbomName), func(w io.Writer) error {
		return cdx.NewBOMEncoder(w, cdx.BOMFileFormatJSON).SetPretty(true).Encode(bom)
	})
}

// addSkiff adds skiff for an architecture, and the executables inside of it.
func (b *sbom) addSkiff(r *release, arch string) error {
	data, err := os.ReadFile(filepath.Join(r.dist, executable(arch)))
	if err != nil {
		return err
	}
	skiff, depends, err := b.program(arch, executable(arch), "skiff", r.version, data)
	if err != nil {
		return err
	}
	bundled, err := b.bundled(r.dashboard)
	if err != nil {
		return err
	}
	depends = append(depends, bundled...)
	var inside []cdx.Component
	payload := os.DirFS(filepath.Join(r.payload, arch))
	manifest, err := readManifest(payload)
	if err != nil {
		return err
	}
	for _, entry := range manifest.Entries {
		data, err := entry.read(payload)
		if err != nil {
			return err
		}
		ref := executable(arch) + "/" + entry.Name
		component, linked, err := b.program(arch, ref, entry.Name, entry.Version, data)
		if err != nil {
			return err
		}
		inside, depends = append(inside, component), append(depends, ref)
		b.depends = append(b.depends, cdx.Dependency{Ref: ref, Dependencies: &linked})
	}
	skiff.Components = &inside
	b.programs = append(b.programs, skiff)
	b.depends = append(b.depends, cdx.Dependency{Ref: skiff.BOMRef, Dependencies: &depends})
	return nil
}

// program describes an executable, and adds the libraries that are linked into it.
func (b *sbom) program(arch, ref, name, version string, data []byte) (cdx.Component, []string, error) {
	c := cdx.Component{
		BOMRef: ref, Type: cdx.ComponentTypeApplication, Name: name, Version: version,
		Hashes: &[]cdx.Hash{{Algorithm: cdx.HashAlgoSHA256, Value: fmt.Sprintf("%x", sha256.Sum256(data))}},
	}
	if name == "pause" { // written in C, without libraries
		return c, nil, nil
	}
	if name == "container-monitor" { // written in C
		libraries, err := b.cLibraries(arch, false)
		return c, libraries, err
	}
	info, err := buildinfo.Read(bytes.NewReader(data))
	if err != nil {
		return c, nil, fmt.Errorf("%s: %w", ref, err)
	}
	linked := []string{b.module("std", strings.TrimPrefix(info.GoVersion, "go"))}
	for _, m := range append(info.Deps, &info.Main) {
		if m.Replace != nil && !strings.HasPrefix(m.Replace.Path, "./") { // not one of the patched copies
			m = m.Replace
		}
		if !ours(m) {
			linked = append(linked, b.module(m.Path, m.Version))
		}
	}
	if slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"}) { // runc
		libraries, err := b.cLibraries(arch, true)
		if err != nil {
			return c, nil, fmt.Errorf("%s: %w", ref, err)
		}
		linked = append(linked, libraries...)
	}
	slices.Sort(linked)
	return c, linked, nil
}

// bundled adds the JavaScript libraries in the dashboard, which its build has recorded in dir.
func (b *sbom) bundled(dir string) (refs []string, err error) {
	text, err := os.ReadFile(filepath.Join(dir, "libraries.json"))
	if err != nil {
		return nil, fmt.Errorf("the libraries of the dashboard: %w", err)
	}
	var libraries []struct{ Name, Version string }
	if err := json.Unmarshal(text, &libraries); err != nil {
		return nil, fmt.Errorf("the libraries of the dashboard: %w", err)
	}
	for _, l := range libraries {
		refs = append(refs, b.library(l.Name, l.Version, "pkg:npm/"+strings.Replace(l.Name, "@", "%40", 1)+"@"+l.Version))
	}
	return refs, nil
}

func ours(m *debug.Module) bool { return m.Path == "skiff" }

// module adds a Go module, and returns its reference.
func (b *sbom) module(path, version string) string {
	return b.library(path, version, "pkg:golang/"+path+"@"+strings.ReplaceAll(version, "+", "%2B"))
}

func (b *sbom) library(name, version, url string) string {
	b.libraries[url] = cdx.Component{BOMRef: url, Type: cdx.ComponentTypeLibrary, Name: name, Version: version, PackageURL: url}
	return url
}

// cLibraries adds the C libraries that scripts/payload links statically, which are in the Debian
// packages that scripts/deps installs for an architecture.
func (b *sbom) cLibraries(arch string, seccomp bool) ([]string, error) {
	debian := arch
	if arch == "arm" {
		debian = "armhf"
	}
	names := []string{"libc6-dev:" + debian, "libc6-dev-" + debian + "-cross"}
	if seccomp {
		names = append(names, "libseccomp-dev:"+debian)
	}
	versions, err := b.installed(names...)
	if err != nil {
		return nil, fmt.Errorf("the versions of the C libraries for %s (scripts/deps %s installs them): %w", arch, arch, err)
	}
	var libraries []string
	for _, pkg := range slices.Sorted(maps.Keys(versions)) {
		name, _, _ := strings.Cut(pkg, "-dev")
		url := fmt.Sprintf("pkg:deb/debian/%s@%s?arch=%s", name, strings.ReplaceAll(versions[pkg], "+", "%2B"), debian)
		libraries = append(libraries, b.library(name, versions[pkg], url))
	}
	return libraries, nil
}

// installedFunc returns the versions of those Debian packages that are installed, by name without
// the architecture. It fails if there is none.
type installedFunc func(names ...string) (map[string]string, error)

// dpkgInstalled is the installedFunc of this machine.
func dpkgInstalled(names ...string) (map[string]string, error) {
	// dpkg-query also fails if only some of the names are unknown.
	out, err := exec.Command("dpkg-query", append([]string{"-W", "-f", "${db:Status-Status} ${Package} ${Version}\n"}, names...)...).Output()
	if len(out) == 0 {
		return nil, fmt.Errorf("dpkg-query: %w", err)
	}
	versions := map[string]string{}
	for line := range strings.Lines(string(out)) {
		if words := strings.Fields(line); len(words) == 3 && words[0] == "installed" {
			versions[words[1]] = words[2]
		}
	}
	if len(versions) == 0 {
		return nil, fmt.Errorf("none of %s is installed", strings.Join(names, ", "))
	}
	return versions, nil
}
