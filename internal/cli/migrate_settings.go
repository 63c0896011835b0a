package cli

import (
	"io"
	"os"

	"github.com/urfave/cli/v2"
)

// checkSettings returns the mistakes for which a server or an agent would refuse a configuration file, one per line.
func checkSettings(config []byte, agent bool) (mistakes error) {
	command := &cli.Command{Name: "check", Flags: serverFlags(), Action: func(c *cli.Context) error {
		if mistakes = applyLines(c, string(config)); mistakes != nil {
			return nil
		}
		if agent {
			_, mistakes = agentConfig(c, false)
		} else {
			_, mistakes = serverConfig(c)
		}
		return nil
	}}
	if agent {
		command.Flags = agentFlags()
	}
	app := &cli.App{Commands: []*cli.Command{command}, Writer: io.Discard, ErrWriter: io.Discard}
	if err := app.Run([]string{"skiff", command.Name, "--" + flagConfig, os.DevNull}); err != nil {
		return err
	}
	return mistakes
}
