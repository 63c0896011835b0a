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
var flagTable = regexp.MustCompile(`(?s)<!-- flags of (skiff [a-z -]+) -->\n(.*?)<!-- end -->`)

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
	shown := map[string]bool{"skiff check": true, "skiff kubectl": true}
	rewritten := flagTable.ReplaceAllStringFunc(text, func(table string) string {
		name := flagTable.FindStringSubmatch(table)[1]
		c, ok := commands[name]
		if !ok {
			t.Errorf("%s has flags of %s, which is no command", reference, name)
			return table
		}
		shown[name] = true
		flags := c.Flags
		if own[name] != nil {
			flags = own[name]
		}
		return fmt.Sprintf("<!-- flags of %s -->\n%s<!-- end -->", name, flagRows(flags))
	})
	for name, c := range commands {
		if len(c.Flags) > 0 && !shown[name] {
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

// flagRows returns flags as a Markdown table.
func flagRows(flags []cli.Flag) string {
	var b strings.Builder
	b.WriteString("\n| flag | default | what it is |\n|---|---|---|\n")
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
		fmt.Fprintf(&b, "| %s | %s | %s |\n", strings.Join(names, ", "), value, usage)
	}
	b.WriteString("\n")
	return b.String()
}
