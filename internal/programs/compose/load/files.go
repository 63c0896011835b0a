package load

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"skiff/internal/protocol/compose"
)

// Files asks for each file once, so that a conversion sees one version of it.
type Files struct {
	// Warnings are about the files with variables.
	Warnings []string

	dir     string
	read    compose.Reader
	results map[string]result
	// copies has the paths under which the library can open files, and includes counts the projects that were included.
	copies   map[string]string
	includes int
}

type result struct {
	content []byte
	err     error
}

func newFiles(dir string, read compose.Reader) *Files {
	return &Files{dir: dir, read: read, results: map[string]result{}, copies: map[string]string{}}
}

func abs(dir, name string) string {
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(dir, name)
}

// Relative removes the project's directory from the paths in a text.
func (f *Files) Relative(text string) string {
	if f.dir == "/" {
		return text
	}
	return strings.ReplaceAll(text, f.dir+"/", "")
}

// missing is the error for a file that does not exist.
type missing string

func (m missing) Error() string { return string(m) + " does not exist: create it" }
func (missing) Unwrap() error   { return fs.ErrNotExist }

// Read returns the content of a file, never nil, which the library would take as an order to open it.
func (f *Files) Read(path string) ([]byte, error) {
	r, ok := f.results[path]
	if !ok {
		r.content, r.err = f.read(path)
		if errors.Is(r.err, fs.ErrNotExist) {
			r.err = missing(f.Relative(path))
		} else if r.err != nil {
			r.err = fmt.Errorf("cannot read %s: %w", f.Relative(path), r.err)
		} else if r.content == nil {
			r.content = []byte{}
		}
		f.results[path] = r
	}
	return r.content, r.err
}

// ReadVariables adds those of a file in the format of .env, or in the format raw, to vars.
func (f *Files) ReadVariables(path, format string, vars map[string]string, lookup dotenv.LookupFn) error {
	content, err := f.Read(path)
	if err != nil {
		return err
	}
	if format == "raw" {
		for line := range strings.Lines(string(content)) {
			name, value, assigns := strings.Cut(strings.TrimLeft(strings.TrimRight(line, "\r\n"), " \t"), "=")
			if !assigns {
				value, assigns = lookup(name)
			}
			if assigns && !strings.HasPrefix(name, "#") {
				vars[name] = value
			}
		}
		return nil
	}
	for _, name := range watchUnset(func() { err = dotenv.ParseWithFormat(bytes.NewReader(content), f.Relative(path), vars, lookup, format) }) {
		f.Warnings = append(f.Warnings, fmt.Sprintf("%s: $%.3s… is not set, and becomes empty: put a value with $ into single quotes", f.Relative(path), name))
	}
	return err
}

// variables returns env, completed by some files, or else by .env.
func (f *Files) variables(dir string, names []string, env types.Mapping) (types.Mapping, error) {
	vars := types.Mapping{}
	lookup := func(name string) (string, bool) {
		if value, ok := env[name]; ok {
			return value, true
		}
		return vars.Resolve(name)
	}
	if len(names) == 0 {
		if err := f.ReadVariables(abs(dir, ".env"), "", vars, lookup); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	for _, name := range names {
		if name == "/dev/null" {
			continue
		}
		if err := f.ReadVariables(abs(dir, name), "", vars, lookup); err != nil {
			return nil, err
		}
	}
	return env.Clone().Merge(vars), nil
}

// unsetHook collects the variables that are not set. The library only logs them.
type unsetHook struct{ names map[string]bool }

// Levels implements logrus.Hook.
func (unsetHook) Levels() []logrus.Level { return []logrus.Level{logrus.WarnLevel} }

// Fire implements logrus.Hook.
func (h unsetHook) Fire(e *logrus.Entry) error {
	var name string
	if _, err := fmt.Sscanf(e.Message, "The %q variable is not set.", &name); err == nil {
		h.names[name] = true
	}
	return nil
}

// watchUnset returns the variables without a value that the library meets during a call.
func watchUnset(do func()) (names []string) {
	hook := unsetHook{map[string]bool{}}
	logrus.SetOutput(io.Discard)
	outer := logrus.StandardLogger().ReplaceHooks(logrus.LevelHooks{logrus.WarnLevel: {hook}})
	defer logrus.StandardLogger().ReplaceHooks(outer)
	do()
	for name := range hook.names {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
