package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/google/licensecheck"
)

// allowed are the licenses that Go modules and the dashboard's libraries may have. They ask for their texts
// and notices, and MPL-2.0 also for a pointer to the library's source. The LGPL asks for more, which
// preface.txt only provides for the C libraries.
var allowed = []string{"Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "ISC", "MIT", "MPL-2.0"}

// minCoverage is the percentage of a file that must consist of known licenses. The rest could add conditions.
const minCoverage = 90

// reviewed has the licenses of the files that the classifier cannot decide on, and that a person has read, by
// the beginning of their SHA-256 hashes.
var reviewed = map[string][]string{
	"b1e0824129c07059": {"BSD-2-Clause"},      // github.com/rhnvrm/simples3: with a sentence about the authors' views
	"d18f6323b71b0b76": {"Apache-2.0", "MIT"}, // go.yaml.in/yaml/v3: says which files have which
}

var (
	licenseFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|unlicense)([._-].*)?$`)
	noticeFile  = regexp.MustCompile(`(?i)^notice(\.(md|txt))?$`)
	// notALicense matches source code, and the licenses of documentation, which is not distributed.
	notALicense = regexp.MustCompile(`\.(go|docs)$`)
)

// classify sets the licenses and texts. They are in the directories that are used and in those above them,
// because modules contain copies of other projects.
func (c *component) classify() error {
	if c.texts != nil {
		return nil
	}
	files, err := c.files()
	for _, file := range files {
		err = errors.Join(err, c.read(file))
	}
	if err == nil && len(c.licenses) == 0 {
		err = errors.New("it has no license")
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", c.name, c.version, err)
	}
	return nil
}

// files returns the paths of the licenses and notices.
func (c *component) files() (files []string, err error) {
	if c.root == "" {
		found, err := goJSON[module](nil, "mod", "download", "-json", c.name+"@"+c.version)
		if err != nil {
			return nil, err
		}
		c.root = found[0].Dir
	}
	dirs := []string{c.root}
	for _, dir := range c.dirs {
		for ; len(dir) > len(c.root); dir = filepath.Dir(dir) {
			dirs = with(dirs, dir)
		}
	}
	for _, dir := range dirs {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if name := e.Name(); !e.IsDir() && !notALicense.MatchString(name) && (licenseFile.MatchString(name) || noticeFile.MatchString(name)) {
				files = append(files, filepath.Join(dir, name))
			}
		}
	}
	return files, nil
}

func (c *component) read(file string) error {
	content, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	c.texts = append(c.texts, text{strings.TrimPrefix(file, c.root+"/"), string(content)})
	if noticeFile.MatchString(filepath.Base(file)) {
		return nil
	}
	hash := fmt.Sprintf("%.8x", sha256.Sum256(content))
	ids, ok := reviewed[hash]
	if !ok {
		coverage := licensecheck.Scan(content)
		if coverage.Percent < minCoverage {
			return fmt.Errorf("only %.0f %% of %s are known licenses; read it, and add %q to the reviewed files in classify.go", coverage.Percent, file, hash)
		}
		for _, m := range coverage.Match {
			ids = append(ids, m.ID)
		}
	}
	for _, id := range ids {
		if !slices.Contains(allowed, id) {
			return fmt.Errorf("%s has the license %s, which is not on the allow list (%s)", file, id, strings.Join(allowed, ", "))
		}
		c.licenses = with(c.licenses, id)
	}
	return nil
}
