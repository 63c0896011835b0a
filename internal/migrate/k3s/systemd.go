package k3s

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// directive is a line of a unit.
type directive struct{ key, value, file string }

// unitFiles returns the files that match a pattern in systemd's directories, by their base names. The
// administrator's hide those of packages.
func unitFiles(root, pattern string) map[string]string {
	files := map[string]string{}
	for _, dir := range []string{"lib", "usr/lib", "usr/local/lib", "run", "etc"} {
		paths, _ := filepath.Glob(filepath.Join(root, dir, "systemd/system", pattern)) // the patterns are valid
		for _, path := range paths {
			files[filepath.Base(path)] = path
		}
	}
	return files
}

func systemdServices(root string) (all []Service, err error) {
	units := unitFiles(root, "k3s*.service")
	for _, unit := range slices.Sorted(maps.Keys(units)) {
		s := Service{
			Name: strings.TrimSuffix(unit, ".service"), Init: "systemd", File: units[unit], env: map[string]variable{},
			Enabled: len(unitFiles(root, "*.wants/"+unit))+len(unitFiles(root, "*.requires/"+unit)) > 0,
		}
		files, dropIns := []string{s.File}, unitFiles(root, unit+".d/*.conf")
		for _, name := range slices.Sorted(maps.Keys(dropIns)) {
			files = append(files, dropIns[name])
		}
		if err := s.readUnit(files); err != nil {
			return nil, fmt.Errorf("read the service %s: %w", s.Name, err)
		}
		if s.role() != "" {
			all = append(all, s)
		}
	}
	return all, nil
}

// readUnit reads a unit and its drop-ins, as described in systemd.exec(5) and systemd.service(5).
func (s *Service) readUnit(files []string) error {
	host, _ := os.Hostname() // only for %H
	specifiers := strings.NewReplacer("%%", "%", "%N", s.Name, "%p", s.Name, "%n", s.Name+".service", "%H", host)
	for _, file := range files {
		lines, err := readAssignments(file, " ")
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a broken link
			return err
		}
		for _, d := range lines {
			if d.value = specifiers.Replace(d.value); d.value == "" {
				s.take(d.key)
			} else {
				s.directives = append(s.directives, d)
			}
		}
	}
	for _, d := range s.take("Environment") {
		for _, word := range unitWords(d.value) {
			name, value, _ := strings.Cut(word, "=")
			s.env[name] = variable{value, d.file}
		}
	}
	for _, d := range s.take("EnvironmentFile") {
		if err := s.readEnvironment(strings.TrimPrefix(d.value, "-")); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	for _, d := range s.take("ExecStart") {
		s.setCommand(s.expand(unitWords(strings.TrimLeft(d.value, "-@:+!"))), d.file)
	}
	return nil
}

// take removes the directives with a key, and returns them.
func (s *Service) take(key string) (taken []directive) {
	s.directives = slices.DeleteFunc(s.directives, func(d directive) bool {
		if d.key == key {
			taken = append(taken, d)
		}
		return d.key == key
	})
	return taken
}

func (s *Service) readEnvironment(file string) error {
	lines, err := readAssignments(file, "")
	for _, d := range lines {
		if strings.IndexAny(d.value, `"'`) == 0 {
			d.value = strings.Join(shellWords(d.value, nil), " ")
		}
		s.env[d.key] = variable{d.value, file}
	}
	return err
}

// expand replaces $NAME, if it is a whole word, by any number of words, and ${NAME} anywhere.
func (s *Service) expand(words []string) (out []string) {
	for _, word := range words {
		if name, ok := strings.CutPrefix(word, "$"); ok && name != "" && nameLength(name) == len(name) {
			out = append(out, unitWords(s.getenv(name))...)
			continue
		}
		pairs := []string{"$$", "$"}
		for _, rest := range strings.Split(word, "${")[1:] {
			name := rest[:nameLength(rest)]
			pairs = append(pairs, "${"+name+"}", s.getenv(name))
		}
		out = append(out, strings.NewReplacer(pairs...).Replace(word))
	}
	return out
}

// readAssignments returns the lines KEY=VALUE of a file. join replaces the backslash that continues a line.
func readAssignments(file, join string) (all []directive, err error) {
	text, err := os.ReadFile(file)
	begun := ""
	for line := range strings.Lines(string(text) + "\n\n") {
		line = strings.TrimRight(line, " \t\r\n")
		if strings.IndexAny(strings.TrimSpace(line), "#;") == 0 {
			continue
		}
		if start, continued := strings.CutSuffix(line, `\`); continued {
			begun += start + join
			continue
		}
		if key, value, ok := strings.Cut(begun+line, "="); ok {
			all = append(all, directive{strings.TrimSpace(key), strings.TrimSpace(value), file})
		}
		begun = ""
	}
	return all, err
}
