package container

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Init is an init system.
type Init struct {
	Name string
	// command is the command line of the first process, and env its additional environment.
	command, env []string
	// booted is a shell command that succeeds once the init system takes commands.
	booted string
	// program must exist on the machine, and unpacked is what scripts/inits has unpacked otherwise.
	program, unpacked string
	// files are the files of a box with nothing but the init system.
	files map[string]string
}

// The init systems.
var (
	// None is a container without an init system: the first process only reaps.
	None = Init{Name: "no init system", command: []string{"sh", "-c", "trap : CHLD; while :; do sleep 1000 & wait; done"}, booted: "[ ! -e /run/old ]", program: "sh"}

	// Systemd has none of the machine's units, so that it changes nothing outside of the container.
	Systemd = Init{
		Name: "systemd", program: "/lib/systemd/systemd",
		command: []string{"/lib/systemd/systemd", "--system", "--log-target=console", "--show-status=no"},
		env:     []string{"SYSTEMD_UNIT_PATH=/etc/systemd/system", "SYSTEMD_GENERATOR_PATH=/none", "SYSTEMD_ENVIRONMENT_GENERATOR_PATH=/none"},
		booted:  "systemctl is-active -q multi-user.target",
		files: map[string]string{
			"/etc/systemd/system/default.target":        "[Unit]\nRequires=multi-user.target\nAfter=multi-user.target\nAllowIsolate=yes\n",
			"/etc/systemd/system/multi-user.target":     "[Unit]\nDescription=Multi-User System\nAllowIsolate=yes\n",
			"/etc/systemd/system/network-online.target": "[Unit]\nDescription=Network is Online\n",
			"/etc/systemd/system/sysinit.target":        "[Unit]\nDescription=System Initialization\n",
			"/etc/systemd/system/basic.target":          "[Unit]\nDescription=Basic System\nRequires=sysinit.target\nAfter=sysinit.target\n",
			"/etc/systemd/system/shutdown.target":       "[Unit]\nDescription=System Shutdown\nDefaultDependencies=no\n",
		},
	}

	OpenRC = Init{
		Name: "OpenRC", unpacked: "openrc", program: "/sbin/openrc",
		command: []string{"sh", "-c", "mkdir -p /run/openrc && openrc default; trap : CHLD; while :; do sleep 1000 & wait; done"},
		booted:  "test \"$(rc-status -r)\" = default",
		files:   map[string]string{"/etc/insserv.conf": "", "/etc/runlevels/default/.keep": ""}, // Debian's OpenRC reads the first one
	}

	Runit = Init{
		Name: "runit", unpacked: "runit", program: "/usr/bin/runsvdir",
		command: []string{"runsvdir", "-P", "/etc/service", "log: ..........................................................."},
		booted:  ":",
		files:   map[string]string{"/etc/service/.keep": "", "/etc/sv/.keep": ""},
	}
)

// Inits are all init systems that can run in a container.
var Inits = []Init{None, Systemd, OpenRC, Runit}

// layers returns the directories with the programs of the init system that the machine does not have.
func (i Init) layers() ([]string, error) {
	if _, err := exec.LookPath(i.program); err == nil {
		return nil, nil
	}
	if i.unpacked == "" {
		return nil, fmt.Errorf("this machine does not have %s", i.Name)
	}
	root, err := projectRoot()
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(root, "bin/inits", i.unpacked)
	if _, err := os.Stat(dir); err != nil {
		return nil, fmt.Errorf("run scripts/inits to get %s: %w", i.Name, err)
	}
	return []string{dir}, nil
}

// projectRoot returns the closest parent directory that contains go.mod.
func projectRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("no parent directory contains go.mod")
		}
		dir = filepath.Dir(dir)
	}
}
