package docs

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"k8s.io/kubectl/pkg/cmd"
)

// command checks one command of an example. If run is set, it also runs the command if that is
// cheap and ends. It ignores commands that do not belong to the project.
func (c *cluster) command(cmd command, run bool) error {
	name, args := cmd.words[0], cmd.words[1:]
	run = run && !slices.ContainsFunc(cmd.words, blank.MatchString) && !strings.Contains(cmd.stdin, "$(")
	switch base := path.Base(name); {
	case base == "skiff" && len(args) > 0 && args[0] == "kubectl":
		return c.kubectl(command{cmd.line, args, cmd.stdin}, run)
	case base == "skiff":
		return c.skiff(args, run)
	case base == "install.sh":
		return c.installer(args)
	case name == "sh" && len(args) > 1 && args[0] == "-s" && args[1] == "-":
		return c.installer(args[2:])
	case base == "kubectl":
		return c.kubectl(cmd, run)
	case name == "make":
		return makes(args)
	case name == "go" && len(args) > 0 && args[0] == "test":
		return goTests(args[1:])
	case strings.HasPrefix(name, "scripts/"):
		if info, err := os.Stat(filepath.Join(root, name)); err != nil || info.Mode()&0o111 == 0 {
			return fmt.Errorf("%s is not a script", name)
		}
	}
	return nil
}

var (
	helpFlag    = regexp.MustCompile(`(?m)^   (--.*?)  `)
	helpCommand = regexp.MustCompile(`(?m)^   ([a-z][a-z0-9-]*)  `)
	flagName    = regexp.MustCompile(`--?([a-z][a-z-]*)`)
)

// help is the output of `skiff COMMAND --help`.
type help struct{ flags, commands []string }

// helps caches them by command.
var helps = map[string]help{}

func (c *cluster) help(command ...string) (help, error) {
	key := strings.Join(command, " ")
	if h, ok := helps[key]; ok {
		return h, nil
	}
	out, err := c.run("", "skiff", append(slices.Clone(command), "--help")...)
	if err != nil {
		return help{}, err
	}
	var h help
	for _, m := range helpFlag.FindAllStringSubmatch(out+"  ", -1) {
		for _, f := range flagName.FindAllStringSubmatch(m[1], -1) {
			h.flags = append(h.flags, f[1])
		}
	}
	if _, list, ok := strings.Cut(out, "COMMANDS:\n"); ok {
		list, _, _ = strings.Cut(list, "\n\n")
		for _, m := range helpCommand.FindAllStringSubmatch(list, -1) {
			h.commands = append(h.commands, m[1])
		}
	}
	helps[key] = h
	return h, nil
}

// skiff checks the command and its flags, and runs commands that only read.
func (c *cluster) skiff(args []string, run bool) error {
	var command []string
	h, err := c.help()
	if err != nil {
		return err
	}
	for len(args) > 0 && len(h.commands) > 0 && !strings.HasPrefix(args[0], "-") && !blank.MatchString(args[0]) {
		if !slices.Contains(h.commands, args[0]) {
			return fmt.Errorf("skiff %s: unknown command %s", strings.Join(command, " "), args[0])
		}
		command, args = append(command, args[0]), args[1:]
		if h, err = c.help(command...); err != nil {
			return err
		}
	}
	for _, a := range args {
		if m := flagName.FindStringSubmatch(a); m != nil && strings.HasPrefix(a, "-") && !slices.Contains(h.flags, m[1]) {
			return fmt.Errorf("skiff %s has no flag %s", strings.Join(command, " "), a)
		}
	}
	if !run || len(command) == 0 {
		return nil
	}
	switch command[0] {
	case "install":
		return c.check(serviceFlags(args)...)
	case "server", "check":
		if !slices.Contains(args, "--config") {
			return c.check(args...)
		}
	case "version", "completion":
		_, err := c.run("", "skiff", append(command, args...)...)
		return err
	}
	return nil
}

// serviceFlags returns the arguments of `skiff install` without those that are not about the service.
func serviceFlags(args []string) (flags []string) {
	for i := 0; i < len(args); i++ {
		switch args[i] {
		case "server", "agent", "--no-start", "--no-enable":
		case "--bin-dir":
			i++
		default:
			flags = append(flags, args[i])
		}
	}
	return flags
}

// installerOptions returns the options of install.sh, and whether they have a value.
var installerOptions = sync.OnceValue(func() map[string]bool {
	out, err := exec.Command("sh", filepath.Join(root, "scripts/install.sh"), "--help").Output()
	if err != nil {
		panic(err)
	}
	options := map[string]bool{}
	_, list, _ := strings.Cut(string(out), "Options:\n")
	list, _, _ = strings.Cut(list, "\n\n")
	for _, m := range regexp.MustCompile(`(?m)^  --([a-z]+)( [A-Z]+)?`).FindAllStringSubmatch(list, -1) {
		options[m[1]] = m[2] != ""
	}
	return options
})

// installer checks the arguments of install.sh. It passes those on to `skiff install` that are not
// its own.
func (c *cluster) installer(args []string) error {
	rest := []string{"install"}
	for i := 0; i < len(args); i++ {
		name, _, assigned := strings.Cut(strings.TrimPrefix(args[i], "--"), "=")
		value, ok := installerOptions()[name]
		switch {
		case !ok || !strings.HasPrefix(args[i], "--"):
			rest = append(rest, args[i])
		case value && !assigned:
			i++
		}
	}
	return c.skiff(rest, false)
}

// endless are the commands of kubectl that wait for containers or for the user.
var endless = []string{"attach", "cp", "debug", "drain", "edit", "exec", "logs", "port-forward", "proxy", "rollout status", "top", "wait"}

// kubectl checks the command and its flags with kubectl's own tree of commands, and
// runs it. Missing objects are not an error, because the cluster only has docs/examples
// and no controllers. It does not run commands that change kubectl's configuration.
func (c *cluster) kubectl(example command, run bool) error {
	args := example.words[1:]
	tree := cmd.NewDefaultKubectlCommandWithArgs(cmd.KubectlOptions{
		Arguments: example.words, In: strings.NewReader(""), Out: io.Discard, ErrOut: io.Discard,
	})
	found, rest, err := tree.Find(args)
	if err != nil {
		return err
	}
	if err := found.ParseFlags(rest); err != nil {
		return fmt.Errorf("kubectl %s: %w", strings.Join(args, " "), err)
	}
	if found.HasSubCommands() && found != tree && len(found.Flags().Args()) > 0 && found.Parent() == tree && !found.Runnable() {
		return fmt.Errorf("%s has no command %s", found.CommandPath(), found.Flags().Args()[0])
	}
	name := strings.TrimPrefix(found.CommandPath(), "kubectl ")
	watches := func(flag string) bool {
		f := found.Flags().Lookup(flag)
		return f != nil && f.Value.String() == "true"
	}
	if !run || found == tree || slices.Contains(endless, name) || strings.HasPrefix(name, "config ") || watches("watch") || watches("tty") || watches("attach") {
		return nil
	}
	if err := c.applied(); err != nil {
		return err
	}
	if name == "delete" {
		args = append(args, "--wait=false") // no controller would finish the deletion
	}
	if _, err = c.run(example.stdin, "kubectl", args...); err != nil && !strings.Contains(err.Error(), "(NotFound)") {
		return err
	}
	return nil
}

var target = regexp.MustCompile(`(?m)^([a-z][a-z-]*):`)

// makes checks that the Makefile has the targets.
func makes(args []string) error {
	b, err := os.ReadFile(filepath.Join(root, "Makefile"))
	if err != nil {
		return err
	}
	for _, a := range args {
		if assignment.MatchString(a) || blank.MatchString(a) || strings.HasPrefix(a, "-") {
			continue
		}
		if !slices.ContainsFunc(target.FindAllStringSubmatch(string(b), -1), func(m []string) bool { return m[1] == a }) {
			return fmt.Errorf("make has no target %s", a)
		}
	}
	return nil
}

// goTests checks that the packages exist, and have tests that match -run and -bench.
func goTests(args []string) error {
	var patterns, directories []string
	for i, a := range args {
		switch {
		case (a == "-run" || a == "-bench") && i+1 < len(args):
			patterns = append(patterns, args[i+1])
		case strings.HasPrefix(a, "./"):
			directories = append(directories, strings.TrimSuffix(a, "/..."))
		}
	}
	names := ""
	for _, f := range directories {
		if info, err := os.Stat(filepath.Join(root, f)); err != nil || !info.IsDir() {
			return fmt.Errorf("there is no package %s", f)
		}
		files, err := filepath.Glob(filepath.Join(root, f, "*_test.go"))
		if err != nil {
			return err
		}
		for _, file := range files {
			b, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			names += string(b)
		}
	}
	for _, p := range patterns {
		first, _, _ := strings.Cut(p, "/")
		re, err := regexp.Compile(`(?m)^func (?:Test|Benchmark)\w*`)
		if err != nil {
			return err
		}
		want, err := regexp.Compile(first)
		if err != nil {
			return err
		}
		if first != "XXX" && !slices.ContainsFunc(re.FindAllString(names, -1), func(f string) bool { return want.MatchString(strings.TrimPrefix(f, "func ")) }) {
			return fmt.Errorf("no test in %v matches %q", directories, p)
		}
	}
	return nil
}
