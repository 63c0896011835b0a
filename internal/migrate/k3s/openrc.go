package k3s

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// printService loads a script as openrc-run does, which runs none of its functions. It prints the command and the
// variables, each ended by a zero byte. Only a shell knows what a script means: Alpine's package composes the
// arguments from variables in conf.d.
const printService = `sourcex() { [ "$1" = -e ] && shift; [ ! -f "$1" ] || . "$1"; }
{ sourcex "$1"; sourcex "$2"; } >&2
printf '%s\0' "$command $command_args"
exec cat /proc/self/environ`

func openRCServices(root string) (all []Service, err error) {
	scripts, _ := filepath.Glob(filepath.Join(root, "etc/init.d/k3s*")) // the pattern is valid
	for _, script := range scripts {
		text, err := os.ReadFile(script)
		if first, _, _ := strings.Cut(string(text), "\n"); err != nil || !strings.Contains(first, "openrc-run") {
			continue
		}
		s := Service{Name: filepath.Base(script), Init: "openrc", File: script, env: map[string]variable{}}
		levels, _ := filepath.Glob(filepath.Join(root, "etc/runlevels/*", s.Name))
		s.Enabled = len(levels) > 0
		if err := s.readScript(filepath.Join(root, "etc/conf.d", s.Name)); err != nil {
			return nil, fmt.Errorf("read the service %s: %w", script, err)
		}
		if s.role() != "" {
			all = append(all, s)
		}
	}
	return all, nil
}

func (s *Service) readScript(conf string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", printService, "sh", conf, s.File)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "RC_SVCNAME=" + s.Name, "SVCNAME=" + s.Name}
	out, err := cmd.Output()
	if err != nil {
		return err
	}
	fields := strings.Split(string(out), "\x00")
	for _, field := range fields[1:] {
		name, value, _ := strings.Cut(field, "=")
		s.env[name] = variable{value, s.File}
	}
	s.setCommand(shellWords(fields[0], s.getenv), s.File)
	return nil
}
