package cli

import (
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

var update = flag.Bool("update", false, "rewrite the tables of flags in docs/reference/cli.md")

const reference = "../../docs/reference/cli.md"

// flagTable matches a table in the reference. Its groups are the command and the rows.
var flagTable = regexp.MustCompile(`(?s)<!-- flags of (skiff [a-z0-9 -]+) -->\n(.*?)<!-- end -->`)

// TestReference checks that docs/reference/cli.md has a section for each command, and that its tables list
// the current flags.
func TestReference(t *testing.T) {
	text := readText(t, reference)
	commands := map[string]*cli.Command{}
	for _, c := range newApp(io.Discard, io.Discard).Commands {
		if !strings.Contains(text, "\n## skiff "+c.Name+"\n") {
			t.Errorf("%s has no section on skiff %s", reference, c.Name)
		}
		commands["skiff "+c.Name] = c
		for _, sub := range c.Subcommands {
			commands["skiff "+c.Name+" "+sub.Name] = sub
		}
	}
	// The page says that check, install and rejoin have the flags of the server and the agent, besides their
	// own, and that kubectl has its own.
	own := map[string][]cli.Flag{"skiff check": benchmarkFlags(), "skiff install": installFlags(), "skiff rejoin": rejoinFlags()}
	for name, flags := range own {
		names := slices.DeleteFunc(flagNames(commands[name].Flags), func(n string) bool {
			return n == flagConfig || slices.Contains(flagNames(flags), n)
		})
		if slices.Sort(names); !slices.Equal(names, configKeys()) {
			t.Errorf("the flags of %s are not the server's and the agent's: %q", name, names)
		}
	}
	tables := flagTables(commands, own)
	shown := map[string]bool{"skiff check": true, "skiff kubectl": true}
	rewritten := flagTable.ReplaceAllStringFunc(text, func(table string) string {
		name := flagTable.FindStringSubmatch(table)[1]
		if len(tables[name]) == 0 {
			t.Errorf("%s has flags of %s, which is no command or has none of its own", reference, name)
			return table
		}
		shown[name] = true
		return fmt.Sprintf("<!-- flags of %s -->\n\n| flag | default | what it is |\n|---|---|---|\n%s\n<!-- end -->", name, strings.Join(tables[name], ""))
	})
	for name, rows := range tables {
		if len(rows) > 0 && !shown[name] {
			t.Errorf("%s has no table of the flags of %s", reference, name)
		}
	}
	if rewritten == text {
		return
	}
	if !*update {
		t.Fatalf("%s has other flags than the commands; run go test ./internal/cli -run TestReference -update", reference)
	}
	if err := os.WriteFile(reference, []byte(rewritten), 0o644); err != nil {
		t.Fatal(err)
	}
}

// flagTables returns the rows of each table. What many commands share has a table of its own, and is
// left out of theirs. own replaces the flags of some commands.
func flagTables(commands map[string]*cli.Command, own map[string][]cli.Flag) map[string][]string {
	without := func(rows, others []string) []string {
		return slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return slices.Contains(others, row) })
	}
	common := flagRows(commands["skiff token list"].Flags)
	tables := map[string][]string{"skiff commands": common}
	for name, c := range commands {
		flags := c.Flags
		if own[name] != nil {
			flags = own[name]
		}
		tables[name] = without(flagRows(flags), common)
	}
	server, agent := tables["skiff server"], tables["skiff agent"]
	tables["skiff server"], tables["skiff agent"] = without(server, agent), without(agent, server)
	tables["skiff server and agent"] = without(server, tables["skiff server"])
	return tables
}

// TestUsageWithoutBackquotes: the library uses quoted words as the name of the flag's value.
func TestUsageWithoutBackquotes(t *testing.T) {
	app := newApp(io.Discard, io.Discard)
	commands := append([]*cli.Command{{Name: "skiff", Flags: app.Flags}}, app.Commands...)
	for _, c := range app.Commands {
		commands = append(commands, c.Subcommands...)
	}
	for _, c := range commands {
		for _, f := range c.Flags {
			if d, ok := f.(cli.DocGenerationFlag); ok && strings.Contains(d.GetUsage(), "`") {
				t.Errorf("%s --%s: %s", c.Name, f.Names()[0], d.GetUsage())
			}
		}
	}
}

// flagRows returns flags as the rows of a Markdown table.
func flagRows(flags []cli.Flag) (rows []string) {
	for _, f := range flags {
		if v, ok := f.(cli.VisibleFlag); ok && !v.IsVisible() {
			continue
		}
		var names []string
		for _, n := range f.Names() {
			names = append(names, "`"+strings.Repeat("-", min(len(n), 2))+n+"`")
		}
		d := f.(cli.DocGenerationFlag)
		value, usage := strings.Trim(d.GetDefaultText(), `"`), d.GetUsage()
		switch f := f.(type) {
		case *cli.BoolFlag:
			value = ""
			if f.Value {
				value = "true"
			}
		case *cli.StringSliceFlag:
			usage += "; a list"
			value = ""
			if f.Value != nil {
				value = strings.Join(f.Value.Value(), ",")
			}
		}
		if value != "" {
			value = "`" + value + "`"
		}
		rows = append(rows, fmt.Sprintf("| %s | %s | %s |\n", strings.Join(names, ", "), value, usage))
	}
	return rows
}
