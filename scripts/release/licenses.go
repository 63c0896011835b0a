package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	// licensesName has what `skiff version --licenses` prints.
	licensesName = "THIRD-PARTY-LICENSES"
	// cSourcesName has the source packages of the C libraries. The text of the licenses names it.
	cSourcesName = "skiff-c-sources.tar"
	// cLibrariesName is the file in which scripts/payload records the C libraries that it has linked.
	cLibrariesName = "c-libraries.txt"
)

// licensesFile returns the licenses for an architecture, as a file with this name.
func (r *release) licensesFile(arch, name string) (file, error) {
	text, err := os.ReadFile(r.licenses)
	if err != nil {
		return file{}, err
	}
	versions, err := os.ReadFile(filepath.Join(r.payload, arch, cLibrariesName))
	return file{name: name, mode: 0o644, data: append(text, versions...)}, err
}

var listLine = regexp.MustCompile(`(?m)^\* (\S+ \S+) (\S+) \(.*\)$`)

// listedLicenses returns SPDX expressions by "NAME VERSION". The version is "-" for Go's standard library and
// the C libraries.
func (r *release) listedLicenses() (map[string]string, error) {
	text, err := os.ReadFile(r.licenses)
	list, _, _ := strings.Cut(string(text), "\n====") // the texts follow
	listed := map[string]string{}
	for _, m := range listLine.FindAllStringSubmatch(list, -1) {
		listed[m[1]] = strings.ReplaceAll(m[2], ",", " AND ")
	}
	return listed, err
}

// cLibrary is a source package of a distribution.
type cLibrary struct{ name, version, distribution string }

// cLibraries returns the C libraries in the executables for an architecture.
func (r *release) cLibraries(arch string) (all []cLibrary, err error) {
	text, err := os.ReadFile(filepath.Join(r.payload, arch, cLibrariesName))
	for line := range strings.Lines(string(text)) {
		var l cLibrary
		if _, err := fmt.Sscan(line, &l.name, &l.version, &l.distribution); err != nil || l.distribution == "upstream" {
			return nil, fmt.Errorf("%q for %s is not from a package, so its source is unknown; make releases on Debian", strings.TrimSpace(line), arch)
		}
		all = append(all, l)
	}
	return all, err
}

// downloadCSources gets the source packages of the C libraries of all architectures.
func (r *release) downloadCSources() error {
	if err := errors.Join(os.RemoveAll(r.cSources), os.MkdirAll(r.cSources, 0o755)); err != nil {
		return err
	}
	var packages []string
	for _, arch := range r.archs {
		libraries, err := r.cLibraries(arch)
		if err != nil {
			return err
		}
		for _, l := range libraries {
			packages = append(packages, l.name+"="+l.version)
		}
	}
	slices.Sort(packages)
	return r.run(append([]string{"scripts/release/c-sources", r.cSources}, slices.Compact(packages)...))
}

func (r *release) writeCSources() error {
	files, err := filesBelow(r.cSources)
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(r.dist, cSourcesName), func(w io.Writer) error { return writeTar(w, r.date, files) })
}
