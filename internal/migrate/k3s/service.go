package k3s

import (
	"path/filepath"
	"slices"
	"strings"
)

const (
	roleServer = "server"
	roleAgent  = "agent"
)

// Service is a service of k3s, as the files of its init system describe it.
type Service struct {
	// Name is k3s, k3s-agent, or k3s-NAME for INSTALL_K3S_NAME.
	Name string
	// Init is systemd or openrc.
	Init string
	// File is the unit or the script.
	File    string
	Enabled bool

	// command is the program and its arguments, which are in commandFile.
	command     []string
	commandFile string
	env         map[string]variable
	// directives are those of a unit and its drop-ins, except for the command and the variables.
	directives []directive
	running    bool
}

// variable is an environment variable.
type variable struct{ value, file string }

// role returns the subcommand, "" if the service is neither a server nor an agent.
func (s Service) role() string {
	if i := slices.IndexFunc(s.command, func(word string) bool { return word == roleServer || word == roleAgent }); i > 0 {
		return s.command[i]
	}
	return ""
}

func (s Service) getenv(name string) string { return s.env[name].value }

// setCommand sets the command, without the programs that only start k3s, such as env, nice, or sh -c.
func (s *Service) setCommand(command []string, file string) {
	s.command, s.commandFile = nil, file
	for i, word := range command {
		if i > 0 && command[i-1] == "-c" {
			s.setCommand(shellWords(word, s.getenv), file)
			return
		}
		if name, value, ok := strings.Cut(word, "="); ok {
			s.env[name] = variable{value, file}
		} else if strings.HasPrefix(filepath.Base(word), "k3s") {
			s.command = command[i:]
			return
		}
	}
}

func findServices(root string) ([]Service, error) {
	all, err := systemdServices(root)
	if err == nil && len(all) == 0 {
		all, err = openRCServices(root)
	}
	return all, err
}
