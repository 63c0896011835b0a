package main_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"skiff/internal/programs/compose/composetest"
	"skiff/internal/protocol/compose"
)

// doubling returns lines of which each repeats the one before.
func doubling(format string) (text string) {
	for i := range 60 {
		text += fmt.Sprintf(format, i+1, i)
	}
	return text
}

// TestHostileProjects runs the real process. Next to the project's folder is a file that everybody can read.
func TestHostileProjects(t *testing.T) {
	program := composetest.Program(t)
	t.Setenv("OF_THE_CALLER", "loot")
	const service = "services:\n  a:\n    image: a\n"
	for name, c := range map[string]struct{ file, env, want string }{
		"variable":        {service + "    command: $OF_THE_CALLER", "", "OF_THE_CALLER is not set"},
		"env_file":        {service + "    env_file: ../outer", "", "outside of the project's folder"},
		"label_file":      {service + "    label_file: ../outer", "", "outside of the project's folder"},
		"link":            {service + "    env_file: link", "", "leads out of"},
		"pipe":            {service + "    env_file: pipe", "", "not a regular file"},
		"secret":          {service + "    secrets: [s]\nsecrets: {s: {file: /proc/self/environ}}", "", "outside of the project's folder"},
		"extends":         {service + "    extends: {file: ../outer, service: a}", "", "outside of the project's folder"},
		"extends inside":  {service + "    extends: {file: base.yaml, service: a}", "", "build"},
		"include":         {"include: [../outer]", "", "outside of the project's folder"},
		"included .env":   {"include: [{path: base.yaml, project_directory: ..}]", "", "outside of the project's folder"},
		"include's files": {"include: [{path: base.yaml, env_file: ../outer}]", "", "outside of the project's folder"},
		"COMPOSE_FILE":    {service, "COMPOSE_FILE=../outer", "outside of the project's folder"},
		"download":        {"include: [oci://example.com/project]", "", "is not downloaded"},
		"cycle":           {"include: [compose.yaml]", "", "includes itself"},
		"wrong type":      {service + "    extends: {file: [], service: a}", "", "must be a string"},
		"large":           {service + strings.Repeat("#", compose.MaxFileSize), "", "larger than 1 MiB"},
		"anchors":         {"x-0: &a0 [x]\n" + doubling("x-%[1]d: &a%[1]d [*a%[2]d, *a%[2]d]\n") + service, "", ""},
		"variables":       {service, "V0=xxxxxxxx\n" + doubling("V%[1]d=$V%[2]d$V%[2]d\n"), "MiB of memory"},
		"depth":           {service + "x-deep: " + strings.Repeat("[", 500_000), "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "project")
			write := func(name, text string) error { return os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644) }
			if err := errors.Join(
				os.Mkdir(dir, 0o755), write("compose.yaml", c.file), write(".env", c.env), write("base.yaml", service+"    build: ."), write("../outer", "A=loot"),
				os.Symlink("../outer", filepath.Join(dir, "link")), syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o644),
			); err != nil {
				t.Fatal(err)
			}
			_, err := compose.Run(t.Context(), program, compose.Request{Dir: dir}, compose.Below(dir))
			if _, refused := errors.AsType[*compose.Refusal](err); !refused || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "loot") {
				t.Errorf("got %v, want a refusal with %q", err, c.want)
			}
		})
	}
}
