package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/internal/printable"
	"skiff/server/history"
)

func historyCommand() *cli.Command {
	return &cli.Command{
		Name:      "history",
		Usage:     "show what has happened in the last thirty days",
		UsageText: "skiff history [--since 12h] [OBJECT]",
		Description: `The history has boots and power cuts, leaders, nodes, upgrades, rollouts, crashes with their last lines of log,
deletions, backups and problems. OBJECT is an application or an object: wiki, deployment/wiki, home/wiki,
node/attic or namespace/home. It works without a quorum.`,
		Flags: append(adminFlags(),
			&cli.StringFlag{Name: "since", Usage: "how far to go back, such as 90m, 12h or 7d (default: 24h, or all for an OBJECT)"},
			&cli.StringFlag{Name: "namespace", Aliases: []string{"n"}, Usage: "only show this namespace"}, jsonFlag()),
		Action: runHistory,
	}
}

func jsonFlag() cli.Flag {
	return &cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "output format: json (default: text)"}
}

func wantsJSON(c *cli.Context) (bool, error) {
	if output := c.String("output"); output != "" && output != "json" {
		return false, usagef("output: unknown format %q, expected json; omit it for text", output)
	}
	return c.String("output") == "json", nil
}

// span returns a flag with a length of time, which may be in days.
func span(c *cli.Context, flag, otherwise string) (time.Duration, error) {
	text := cmp.Or(c.String(flag), otherwise)
	d, err := time.ParseDuration(text)
	if days, failed := strconv.ParseUint(strings.TrimSuffix(text, "d"), 10, 16); failed == nil && strings.HasSuffix(text, "d") {
		d, err = time.Duration(days)*24*time.Hour, nil
	}
	if err != nil || d <= 0 {
		return 0, usagef("%s: %q is not a length of time like 90m, 12h or 7d", flag, text)
	}
	return d, nil
}

// askJSON sends a request to one of Skiff's own paths, with a body unless that is nil, and decodes the response.
func askJSON(c *cli.Context, path string, query map[string]string, body, into any) error {
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	request := client.Discovery().RESTClient().Get()
	if body != nil {
		text, _ := json.Marshal(body) // plain data
		request = client.Discovery().RESTClient().Post().Body(text)
	}
	for name, value := range query {
		request.Param(name, value)
	}
	text, err := ask(c.Context, request.AbsPath(path).Timeout(30*time.Second))
	if err != nil {
		return apiError(strings.TrimPrefix(commandLine(c), "skiff "), err)
	}
	return json.Unmarshal(text, into)
}

func runHistory(c *cli.Context) error {
	object, otherwise := strings.Join(c.Args().Slice(), "/"), "24h" // like kubectl, it takes KIND NAME
	if object != "" {
		otherwise = "36500d"
	}
	asJSON, badOutput := wantsJSON(c)
	since, err := span(c, "since", otherwise)
	if err := cmp.Or(badOutput, err); err != nil {
		return err
	}
	all, query := []history.Entry{}, map[string]string{"since": since.String(), "namespace": c.String("namespace"), "object": object}
	for more := true; more; {
		var page history.Page
		if err := askJSON(c, history.Path, query, nil, &page); err != nil {
			return err
		}
		if all, more = append(all, page.Entries...), page.More; more {
			query["before"] = all[len(all)-1].Time.Format(time.RFC3339Nano)
		}
	}
	if slices.Reverse(all); asJSON {
		return json.NewEncoder(c.App.Writer).Encode(all)
	}
	if len(all) == 0 {
		fmt.Fprintln(c.App.ErrWriter, "Nothing is recorded for that.")
	}
	for _, e := range all {
		if e.User != "" {
			e.Text += ", by " + e.User
		}
		fmt.Fprintln(c.App.Writer, printable.Text(fmt.Sprintf("%s  %-8s  %s", e.Time.Local().Format("Jan _2 15:04:05"), e.Type, e.Text)))
		for line := range strings.Lines(e.Log) {
			fmt.Fprintf(c.App.Writer, "%27s| %s\n", "", printable.Text(strings.TrimRight(line, "\n")))
		}
	}
	return nil
}
