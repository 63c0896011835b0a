package container

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/files/podfile"
)

// maxEnvFile limits the size of an environment file, like that of a ConfigMap. maxEnvFiles limits
// the total size read for one container. A file counts once for every variable that refers to it.
const (
	maxEnvFile  = 1 << 20
	maxEnvFiles = 64 << 20
)

// fileValue returns a variable from an environment file in one of the pod's volumes (KEP-3721). set
// is false if the variable is optional and does not exist.
func (n *Node) fileValue(r Request, e *environment, ref *corev1.FileKeySelector) (value string, set bool, err error) {
	optional := ptr.Deref(ref.Optional, false)
	volume, err := r.Volumes.Volume(r.Pod, ref.VolumeName)
	if err != nil || volume.Path == "" {
		return "", false, fmt.Errorf("cannot find the volume %q referenced by FileKeyRef", ref.VolumeName)
	}
	data, err := podfile.Read(volume.Path, ref.Path, maxEnvFile)
	if err == nil {
		if e.files += len(data); e.files > maxEnvFiles {
			return "", false, fmt.Errorf("the container's variables refer to environment files of more than %d MiB in total", maxEnvFiles>>20)
		}
		value, err = parseVariable(data, ref.Key)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && optional:
		return "", false, nil
	case err != nil:
		// Details are only logged, because the file may contain secrets.
		n.Log.Warn("cannot read environment file", "pod", r.Pod.Namespace+"/"+r.Pod.Name, "volume", ref.VolumeName, "file", ref.Path, "err", err)
		return "", false, errors.New("couldn't parse env file")
	case value == "" && optional:
		return "", false, nil
	case value == "":
		return "", false, fmt.Errorf("environment variable key %q not found in file %q", ref.Key, ref.Path)
	}
	return value, true, nil
}

// parseVariable returns the value of key in an environment file, "" if it is not set. The lines have
// the form
//
//	NAME='any text, which may span several lines' # a comment
//
// which a POSIX shell reads in the same way. Values without quotes are invalid. If there is
// whitespace before the opening quote, the value is empty.
func parseVariable(data []byte, key string) (string, error) {
	lines := &lineReader{s: bufio.NewScanner(bytes.NewReader(data))}
	lines.s.Buffer(nil, len(data)+1)
	for lines.next() {
		line := strings.TrimLeft(lines.text, " \t")
		if line == "" || line[0] == '#' {
			continue
		}
		name, rest, ok := strings.Cut(line, "=")
		switch {
		case !ok:
			return "", lines.fail("missing '='")
		case name == "":
			return "", lines.fail("empty variable name")
		case strings.TrimRight(name, " \t") != name:
			return "", lines.fail("whitespace before '=' is not allowed")
		}
		value := ""
		if rest == "" || rest[0] != ' ' && rest[0] != '\t' {
			var err error
			if value, err = lines.quoted(rest); err != nil {
				return "", err
			}
		}
		if name == key {
			return value, nil
		}
	}
	return "", lines.s.Err()
}

// lineReader reads lines and counts them.
type lineReader struct {
	s    *bufio.Scanner
	text string
	line int
}

func (l *lineReader) next() bool {
	if !l.s.Scan() {
		return false
	}
	l.text = l.s.Text()
	l.line++
	return true
}

func (l *lineReader) fail(text string) error {
	return fmt.Errorf("invalid environment variable format at line %d: %s", l.line, text)
}

// quoted reads a single-quoted value, which may span several lines, and the rest of the line after
// the closing quote.
func (l *lineReader) quoted(rest string) (string, error) {
	text, ok := strings.CutPrefix(rest, "'")
	if !ok {
		return "", l.fail("value must be enclosed in single quotes")
	}
	first := l.line
	var value strings.Builder
	for {
		part, after, closed := strings.Cut(text, "'")
		value.WriteString(part)
		if closed {
			if after = strings.TrimLeft(after, " \t"); after != "" && after[0] != '#' {
				return "", l.fail("unexpected content after closing quote")
			}
			return value.String(), nil
		}
		value.WriteByte('\n')
		if !l.next() {
			l.line = first
			return "", errors.Join(l.fail("unclosed single quote"), l.s.Err())
		}
		text = l.text
	}
}
