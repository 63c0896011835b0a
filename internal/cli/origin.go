package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// fileKeys is the key in the app's metadata for a map from flags to the configuration file that has set
// them.
const fileKeys = "file-keys"

// setByFile records that a configuration file has set a flag.
func setByFile(c *cli.Context, path, flag string) {
	files, ok := c.App.Metadata[fileKeys].(map[string]string)
	if !ok {
		files = map[string]string{}
		c.App.Metadata[fileKeys] = files
	}
	files[flag] = path
}

// originOf returns where a flag's value comes from: SKIFF_NODE_IP, or /etc/skiff/config.yaml: node-ip.
// It returns the flag's name if the value was given on the command line, or nowhere.
func originOf(c *cli.Context, flag string) string {
	if files, ok := c.App.Metadata[fileKeys].(map[string]string); ok && files[flag] != "" {
		return files[flag] + ": " + flag
	}
	// An urfave flag only knows whether a variable sets it, but the command line takes precedence.
	variable := env(flag)[0]
	if text, ok := os.LookupEnv(variable); ok && text == valueText(c, flag) {
		return variable
	}
	return flag
}

// valueText returns a flag's value as in a variable.
func valueText(c *cli.Context, flag string) string {
	if list, ok := c.Value(flag).(cli.StringSlice); ok {
		return strings.Join(list.Value(), ",")
	}
	return fmt.Sprint(c.Value(flag))
}

// locatedError is an error whose text says where invalid values come from. Errors about the value of
// a flag begin with its name, one per line.
type locatedError struct {
	error
	text string
}

func (e *locatedError) Error() string { return e.text }
func (e *locatedError) Unwrap() error { return e.error }

// locate adds the origin of invalid values to an error.
func locate(c *cli.Context, err error) error {
	if err == nil {
		return nil
	}
	lines := strings.Split(err.Error(), "\n")
	known := flagNames(c.Command.Flags)
	for i, line := range lines {
		if flag, rest, ok := strings.Cut(line, ": "); ok && slices.Contains(known, flag) {
			lines[i] = originOf(c, flag) + ": " + explainK3sValue(c, flag, rest)
		}
	}
	return &locatedError{err, strings.Join(lines, "\n")}
}

// locating returns an action with located errors.
func locating(action cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error { return locate(c, action(c)) }
}
