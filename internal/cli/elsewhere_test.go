package cli

import (
	"io"
	"maps"
	"regexp"
	"slices"
	"testing"

	"github.com/urfave/cli/v2"
)

// TestElsewhere checks that the commands which replace those of other programs exist, and delete
// nothing.
func TestElsewhere(t *testing.T) {
	t.Setenv("SKIFF_DATA_DIR", t.TempDir())
	commands := newApp(io.Discard, io.Discard).Commands
	named := regexp.MustCompile("`skiff ([a-z]+)")
	for _, word := range append(slices.Collect(maps.Keys(elsewhere)), ofKubectl...) {
		if slices.ContainsFunc(commands, func(c *cli.Command) bool { return c.HasName(word) }) {
			t.Errorf("%s is a command of skiff", word)
		}
		text := insteadOf(word)
		found := named.FindAllStringSubmatch(text, -1)
		for _, m := range found {
			if slices.Contains(destructive, m[1]) || !slices.ContainsFunc(commands, func(c *cli.Command) bool { return c.HasName(m[1]) }) {
				t.Errorf("%s: %q names skiff %s", word, text, m[1])
			}
		}
		if len(found) == 0 && word != "down" {
			t.Errorf("%s: %q names no command", word, text)
		}
	}
}

// TestSuggestionsDeleteNothing tries all words that differ in one or two letters from a destructive
// command or flag, and those that people type by habit.
func TestSuggestionsDeleteNothing(t *testing.T) {
	app := newApp(io.Discard, io.Discard)
	var names []string
	for _, c := range app.Commands {
		names = append(names, c.Name)
		names = append(names, flagNames(c.Flags)...)
		for _, sub := range c.Subcommands {
			names = append(names, sub.Name)
			names = append(names, flagNames(sub.Flags)...)
		}
	}
	typed := []string{"install", "instal", "start", "stop", "status", "reinstall", "unistall", "rm", "reset", "purge", "remote", "force-"}
	for _, name := range destructive {
		if !slices.Contains(names, name) {
			t.Errorf("%s is neither a command nor a flag", name)
		}
		for i := range name {
			typed = append(typed, name[:i]+name[i+1:], name[:i]+"x"+name[i:])
		}
	}
	bad := regexp.MustCompile(`did you mean (--)?([a-z-]+)\?`)
	for _, word := range typed {
		for _, text := range []string{didYouMean(word, names), didYouMeanFlag(word, names)} {
			if m := bad.FindStringSubmatch(text); m != nil && slices.Contains(destructive, m[2]) {
				t.Errorf("%s: %s", word, text)
			}
		}
	}
	if text := didYouMean("start", []string{"store", "server", "status"}); text != "" {
		t.Errorf("start%s", text)
	}
}
