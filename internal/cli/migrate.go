package cli

import "github.com/urfave/cli/v2"

func migrateCommand() *cli.Command {
	subcommands := []*cli.Command{takeImagesCommand()}
	return &cli.Command{
		Name: "migrate", Usage: "move in from k3s, with a way back",
		UsageText:   "skiff migrate COMMAND [flags]",
		Subcommands: subcommands, Action: unknownSubcommand("migrate", subcommands),
	}
}
