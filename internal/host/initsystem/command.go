package initsystem

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
)

// run runs a command of an init system that has no other interface, and returns its exit code and
// what it has printed. An error is one of running it.
func run(ctx context.Context, name string, args ...string) (code int, output string, err error) {
	cmd := exec.CommandContext(ctx, name, args...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err = cmd.Run()
	var exit *exec.ExitError
	if err != nil && (!errors.As(err, &exit) || ctx.Err() != nil) {
		return 0, "", fmt.Errorf("%s: %w", strings.Join(cmd.Args, " "), err)
	}
	return cmd.ProcessState.ExitCode(), strings.TrimSpace(out.String()), nil
}

// must runs a command that has to succeed.
func must(ctx context.Context, name string, args ...string) error {
	code, output, err := run(ctx, name, args...)
	if err == nil && code != 0 {
		err = fmt.Errorf("%s %s: exit code %d: %s", name, strings.Join(args, " "), code, strings.Join(strings.Fields(output), " "))
	}
	return err
}
