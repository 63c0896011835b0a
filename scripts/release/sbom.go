package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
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
	// licenses has SPDX expressions by name and version, and cLibraries those of the current architecture.
	licenses   map[string]string
	cLibraries []cLibrary
	// libraries has each library once, by its package URL.
	libraries map[string]cdx.Component
	programs  []cdx.Component
	depends   []cdx.Dependency
}

// writeSBOM lists the modules that are linked into skiff and the executables inside of it, as the Go
// toolchain has recorded them in these files. It fails if the list of licenses lacks one of them.
func (r *release) writeSBOM() error {
	licenses, err := r.listedLicenses()
	if err != nil {
		return err
	}
	b := sbom{licenses: licenses, libraries: map[string]cdx.Component{}}
	var skiffs []string
	for _, arch := range r.archs {
		if err := b.addSkiff(r, arch); err != nil {
			return err
		}
		skiffs = append(skiffs, executable(arch))
	}
	libraries := slices.SortedFunc(maps.Values(b.libraries), func(x, y cdx.Component) int { return strings.Compare(x.BOMRef, y.BOMRef) })
	for _, l := range libraries {
		if l.Licenses == nil {
			return fmt.Errorf("%s %s is linked, but %s does not have its license; run make licenses", l.Name, l.Version, r.licenses)
		}
	}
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
	if b.cLibraries, err = r.cLibraries(arch); err != nil {
		return err
	}
	skiff, depends, err := b.program(executable(arch), "skiff", r.version, data)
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
		component, linked, err := b.program(ref, entry.Name, entry.Version, data)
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
func (b *sbom) program(ref, name, version string, data []byte) (cdx.Component, []string, error) {
	c := cdx.Component{
		BOMRef: ref, Type: cdx.ComponentTypeApplication, Name: name, Version: version,
		Hashes: &[]cdx.Hash{{Algorithm: cdx.HashAlgoSHA256, Value: fmt.Sprintf("%x", sha256.Sum256(data))}},
	}
	if name == "pause" { // written in C, without libraries
		return c, nil, nil
	}
	if name == "container-monitor" { // written in C
		return c, b.static("glibc"), nil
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
		linked = append(linked, b.static("glibc", "libseccomp")...)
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
	c := cdx.Component{BOMRef: url, Type: cdx.ComponentTypeLibrary, Name: name, Version: version, PackageURL: url}
	if license := cmp.Or(b.licenses[name+" "+version], b.licenses[name+" -"]); license != "" {
		c.Licenses = &cdx.Licenses{{Expression: license}}
	}
	b.libraries[url] = c
	return url
}

// static adds those of the named C libraries that scripts/payload has linked, and returns their references.
func (b *sbom) static(names ...string) (refs []string) {
	for _, l := range b.cLibraries {
		if slices.Contains(names, l.name) {
			url := fmt.Sprintf("pkg:deb/%s/%s@%s?arch=source", l.distribution, l.name, strings.ReplaceAll(l.version, "+", "%2B"))
			refs = append(refs, b.library(l.name, l.version, url))
		}
	}
	return refs
}
