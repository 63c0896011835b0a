package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"skiff/internal/printable"
	"skiff/internal/protocol/health"
	"skiff/server/notify"
)

func notifyCommand() *cli.Command {
	subcommands := []*cli.Command{
		{
			Name: "test", Usage: "send a test message", UsageText: "skiff notify test [URL...]", Flags: adminFlags(), Action: testNotifications,
			Description: "The server sends it to each URL of the setting notify, and a heartbeat. With URLs, this command sends it to these instead.",
		},
		{
			Name: "silence", Usage: "send no messages about some problems for a while, or list the silences", UsageText: "skiff notify silence [--for 2h] [MATCH...]",
			Description: `MATCH is the name of a problem (NodeLost), an application or object (wiki, node/attic, namespace/test), or "all".
With several, a problem has to match each. It still shows in skiff status, and is sent if it outlasts the silence.`,
			Flags:  append(adminFlags(), &cli.StringFlag{Name: "for", Usage: "how long, such as 90m or 7d (default: 2h)"}),
			Action: silence,
		},
		{Name: "unsilence", Usage: "end a silence", UsageText: "skiff notify unsilence MATCH...", Flags: adminFlags(), Action: silence},
	}
	return &cli.Command{
		Name: "notify", Usage: "test and silence notifications",
		UsageText:   "skiff notify test [URL...]\nskiff notify silence [--for 2h] [MATCH...]\nskiff notify unsilence MATCH...",
		Subcommands: subcommands, Action: unknownSubcommand("notify", subcommands),
	}
}

func testNotifications(c *cli.Context) error {
	var outcomes []notify.Outcome
	if c.Args().Present() {
		name, _ := os.Hostname() // it is only for the title
		outcomes = notify.Sender{Server: name}.Test(c.Context, notify.Options{URLs: c.Args().Slice()})
	} else if err := askJSON(c, notify.TestPath, nil, struct{}{}, &outcomes); err != nil {
		return err
	}
	if len(outcomes) == 0 {
		return errors.New("notify test: no server was started with the setting notify; add it to the configuration of one, and restart that")
	}
	var failed error
	for _, o := range outcomes {
		if o.Error != "" {
			failed, o.Error = exitCode(1), "FAILED: "+o.Error
		}
		fmt.Fprintf(c.App.Writer, "%s: %s\n", o.Target, cmp.Or(o.Error, "sent"))
	}
	return failed
}

func silence(c *cli.Context) (err error) {
	var body any
	s, ends := notify.Silence{Match: strings.Join(c.Args().Slice(), " ")}, c.Command.Name == "unsilence"
	if s.Match == "" && (ends || c.IsSet("for")) {
		return usagef("%s needs a problem, an application, an object, or %q", commandLine(c), notify.All)
	}
	if !ends {
		if s.For, err = span(c, "for", "2h"); err != nil {
			return err
		}
	}
	if s.Match != "" {
		body = s
	}
	var all []notify.Silence
	var report health.Report
	if err := cmp.Or(askJSON(c, notify.SilencesPath, nil, body, &all), askJSON(c, health.Path, nil, nil, &report)); err != nil {
		return err
	}
	if len(all) == 0 {
		fmt.Fprintln(c.App.Writer, "Nothing is silenced.")
		return nil
	}
	table := tabwriter.NewWriter(c.App.Writer, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "MATCH\tUNTIL\tBY\tPROBLEMS NOW")
	for _, s := range all {
		covered := slices.DeleteFunc(slices.Clone(report.Problems), func(p health.Problem) bool { return !s.Covers(&p) })
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\n", s.Match, s.Until.Local().Format("2006-01-02 15:04"), printable.Text(s.User), len(covered))
	}
	if err := table.Flush(); err != nil || ends || s.Match == "" || slices.ContainsFunc(report.Problems, func(p health.Problem) bool { return s.Covers(&p) }) {
		return err
	}
	fmt.Fprintf(c.App.ErrWriter, "No problem matches %q now. If one should, compare the names with `skiff status`.\n", s.Match)
	return nil
}
