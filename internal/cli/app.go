// Package cli implements skiff's command line: commands, flags, the configuration file, environment
// variables and exit codes.
//
// Every flag of `skiff server` and `skiff agent` can also be set by a key in the configuration file
// or by a SKIFF_ variable. Flags take precedence over variables, and variables over the file.
package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"

	"skiff/internal/printable"
	"skiff/internal/version"
	"skiff/proxy/ingress"
)

// Exit codes of skiff.
const (
	exitOK = 0
	// exitFailure means that the command failed.
	exitFailure = 1
	// exitUsage means that the flags, variables or configuration are invalid.
	exitUsage = 2
)

// usageError is a mistake in the user's flags, variables or configuration.
type usageError struct{ err error }

func (e usageError) Error() string { return e.err.Error() }
func (e usageError) Unwrap() error { return e.err }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// exitCode is an error that only sets the exit code. The command has already printed its results.
type exitCode int

func (e exitCode) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// Main runs skiff with args, where args[0] is the program, until it finishes or ctx is canceled. It
// returns the exit code.
func Main(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	if args[0] == ingress.ProcessName {
		return ingress.Main(ctx, args, stderr)
	}
	app := newApp(stdout, stderr)
	if command, _ := findCommand(app, args); command != nil && (command.Name == "server" || command.Name == "agent") {
		app.Commands = []*cli.Command{command} // the flags of the others would take 0.3 MiB for as long as it runs
	}
	app.Metadata = map[string]any{argumentsKey: slices.Clone(args)}
	err := app.RunContext(ctx, flagsFirst(app, expandMigrate(args)))
	var code exitCode
	var usage usageError
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &usage):
		printError(stderr, err)
		return exitUsage
	default:
		printError(stderr, err)
		return exitFailure
	}
}

// printError prints each line of err as a separate error, because joined errors have one per line.
func printError(w io.Writer, err error) {
	for line := range strings.SplitSeq(printable.Text(err.Error()), "\n") {
		fmt.Fprintf(w, "skiff: %s\n", line)
	}
}

func newApp(stdout, stderr io.Writer) *cli.App {
	cli.HelpPrinter = printHelp
	app := &cli.App{
		Name:                 "skiff",
		HelpName:             "skiff",
		Usage:                "a Kubernetes cluster in one small process",
		UsageText:            "skiff COMMAND [flags]",
		Version:              version.Skiff,
		HideVersion:          true,
		HideHelpCommand:      true,
		EnableBashCompletion: true,
		Writer:               stdout,
		ErrWriter:            stderr,
		ExitErrHandler:       func(*cli.Context, error) {},
		OnUsageError:         onUsageError,
		Flags:                []cli.Flag{&cli.BoolFlag{Name: "version", Usage: "print the version, like skiff version", DisableDefaultText: true}},
		Action:               unknownCommand,
		Commands: []*cli.Command{
			serverCommand(),
			agentCommand(),
			installCommand(),
			migrateCommand(),
			rejoinCommand(),
			upgradeCommand(),
			statusCommand(),
			historyCommand(),
			dashboardCommand(),
			notifyCommand(),
			kubectlCommand(),
			tokenCommand(),
			nodeCommand(),
			certificateCommand(),
			secretsCommand(),
			volumeCommand(),
			manifestCommand(),
			composeCommand(),
			backupCommand(),
			storeCommand(),
			imagesCommand(),
			checkCommand(),
			supportCommand(),
			stopCommand(),
			killallCommand(),
			uninstallCommand(),
			versionCommand(),
			completionCommand(),
		},
	}
	for _, c := range app.Commands {
		for _, one := range append([]*cli.Command{c}, c.Subcommands...) {
			one.OnUsageError, one.Action = onUsageError, locating(one.Action)
			one.HideHelpCommand = len(one.Subcommands) == 0 // "h" and "help" may be names of files
		}
	}
	return app
}

// unknownCommand runs when the first argument is not a command.
func unknownCommand(c *cli.Context) error {
	if c.Bool("version") {
		return printVersion(c)
	}
	if !c.Args().Present() {
		return cli.ShowAppHelp(c)
	}
	name := c.Args().First()
	if name == "help" {
		return cli.ShowAppHelp(c)
	}
	if instead := insteadOf(name); instead != "" {
		return usagef("there is no command %q: %s", name, instead)
	}
	var names []string
	for _, cmd := range c.App.Commands {
		names = append(names, cmd.Name)
	}
	return usagef("unknown command %q%s `skiff --help` lists the commands", name, cmp.Or(didYouMean(name, names), ";"))
}

// undefinedFlag is the beginning of the flag package's error for an unknown flag.
const undefinedFlag = "flag provided but not defined: -"

func onUsageError(c *cli.Context, err error, _ bool) error {
	if variable, ok := strings.CutPrefix(err.Error(), "could not parse "); ok {
		variable, _, _ = strings.Cut(variable, " for flag ")
		return usagef("cannot read %s", variable)
	}
	name, undefined := strings.CutPrefix(err.Error(), undefinedFlag)
	if !undefined {
		return usagef("%w; `%s --help` lists the flags", err, commandLine(c))
	}
	name = strings.TrimLeft(name, "-")
	var known []string
	if c.Command != nil {
		known = flagNames(c.Command.VisibleFlags())
	}
	if slices.Contains(known, flagMaxPods) { // the command runs a node
		if hint := k3sHint(name, valuesOf(c, name)...); hint != "" {
			return usagef("unknown flag --%s%s", name, hint)
		}
	}
	return usagef("unknown flag --%s%s `%s --help` lists the flags", name, cmp.Or(didYouMeanFlag(name, known), ";"), commandLine(c))
}

func commandLine(c *cli.Context) string {
	if c.Command == nil || c.Command.Name == c.App.Name {
		return "skiff"
	}
	return c.Command.HelpName
}

// setUmask sets the umask to 022, with which containerd creates the root directories of containers.
// With a stricter umask, only root could enter them. Secret files get explicit modes.
func setUmask() { unix.Umask(0o022) }

// requireRoot returns an error unless the process runs as root, so that a command does not fail
// halfway.
func requireRoot(what string) error {
	if os.Geteuid() != 0 {
		return fmt.Errorf("%s needs root, for mounts, network links and kernel rules; run it with sudo", what)
	}
	return nil
}
