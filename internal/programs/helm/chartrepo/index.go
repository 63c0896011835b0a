package chartrepo

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/Masterminds/semver/v3"
	"go.yaml.in/yaml/v3"
)

var errNotAnIndex = errors.New("this is not the index of a chart repository: check spec.repo, and whether a proxy or a login page answers instead")

// entry is a version of a chart in an index.
type entry struct {
	Version string
	URLs    []string
}

// find returns the URL, which may be relative, of the best version of a chart in an index.
func find(index io.Reader, name, wanted string) (string, error) {
	entries, err := readEntries(bufio.NewReader(index), name)
	if err != nil {
		return "", err
	}
	var versions, urls []string
	for _, e := range entries {
		if len(e.URLs) > 0 {
			versions, urls = append(versions, e.Version), append(urls, e.URLs[0])
		}
	}
	if len(versions) == 0 {
		return "", fmt.Errorf("there is no chart %q: check spec.chart", name)
	}
	i, err := choose(versions, wanted)
	if err != nil {
		return "", err
	}
	return urls[i], nil
}

// choose returns the index of the version that is wanted, or of the highest one in that range. Like
// Helm, it ignores prereleases unless the range names one.
func choose(versions []string, wanted string) (int, error) {
	if i := slices.Index(versions, wanted); i >= 0 {
		return i, nil
	}
	constraint, err := semver.NewConstraint(cmp.Or(wanted, "*"))
	if err != nil {
		return 0, fmt.Errorf("spec.version: %q is neither a version nor a range of versions", wanted)
	}
	var best *semver.Version
	found := 0
	for i, text := range versions {
		if v, err := semver.NewVersion(text); err == nil && constraint.Check(v) && (best == nil || v.GreaterThan(best)) {
			best, found = v, i
		}
	}
	if best == nil {
		return 0, fmt.Errorf("no version of the chart matches %q: set spec.version to one such as %q", cmp.Or(wanted, "*"), versions[:min(3, len(versions))])
	}
	return found, nil
}

// readEntries returns the versions of one chart from an index in YAML or JSON.
func readEntries(index *bufio.Reader, name string) (entries []entry, err error) {
	if first, _ := index.Peek(1); string(first) == "{" {
		var all struct{ Entries map[string][]entry }
		if json.NewDecoder(index).Decode(&all) != nil || all.Entries == nil {
			return nil, errNotAnIndex
		}
		return all.Entries[name], nil
	}
	text, err := section(index, name)
	if err != nil {
		return nil, err
	}
	var one map[string][]entry
	if yaml.Unmarshal(text, &one) != nil {
		return nil, errNotAnIndex
	}
	return one[name], nil
}

// section returns the lines of a chart below the key entries. It relies on YAML's block style, in which
// programs write indexes.
func section(index io.Reader, name string) (text []byte, err error) {
	lines := bufio.NewScanner(index)
	lines.Buffer(nil, 1<<20)
	inEntries, depth := false, 0 // depth is the indentation of the charts' names
scan:
	for lines.Scan() {
		line := lines.Bytes()
		content := bytes.TrimLeft(line, " ")
		indent := len(line) - len(content)
		switch {
		case !inEntries:
			inEntries = bytes.HasPrefix(line, []byte("entries:"))
			continue
		case len(content) == 0 || content[0] == '#' && indent <= depth:
			continue
		case indent == 0:
			break scan
		}
		depth = cmp.Or(depth, indent)
		isName := indent == depth && content[0] != '-'
		if isName && text != nil {
			break
		}
		if key, _, _ := bytes.Cut(content, []byte(":")); text != nil || isName && string(bytes.Trim(key, `"'`)) == name {
			if text = append(append(text, line...), '\n'); len(text) > maxArchive {
				return nil, errNotAnIndex
			}
		}
	}
	if err := lines.Err(); err != nil && !errors.Is(err, bufio.ErrTooLong) {
		return nil, err
	} else if err != nil || !inEntries {
		return nil, errNotAnIndex
	}
	return text, nil
}
