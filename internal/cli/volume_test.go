package cli

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/server/volumeadmin"
)

// TestDoubt checks when a volume that a node lists for a claim has to be named itself.
func TestDoubt(t *testing.T) {
	volume := func(name, node string, state volumeadmin.State, chosen bool) volumeadmin.Volume {
		return volumeadmin.Volume{Name: name, Namespace: "shop", Claim: "db", Node: node, State: state, Chosen: chosen}
	}
	wanted, older := volume("old", "box", volumeadmin.Deleted, false), volume("new", "box", "Bound", false)
	wanted.Created, older.Created = time.Unix(2, 0), time.Unix(1, 0)
	for _, test := range []struct {
		args    string
		present volumeadmin.Volume
		unasked []string
		want    string
	}{
		{args: "-replace shop/db", present: volume("new", "box", "Bound", false)},
		{args: "-replace shop/db", present: volume("new", "box", "Bound", true), want: "was chosen"},
		{args: "-replace shop/db", present: volume("new", "far", "Bound", false), want: "would move to node box"},
		{args: "-replace", present: volume("new", "far", volumeadmin.Unknown, false), want: "would move to node box"},
		{args: "-replace shop/db", present: volume("older", "far", volumeadmin.Deleted, false)},
		{args: "-replace", present: older, want: "is the older one"},
		{args: "-replace old", present: volume("new", "far", "Bound", true), unasked: []string{"away"}},
		{args: "shop/db", unasked: []string{"away"}, want: "node away may have another one"},
		{args: "-node box shop/db", unasked: []string{"away"}},
		{args: "-all-orphaned", unasked: []string{"away"}, want: "node away may have another one"},
		{args: "-all-orphaned -node box", unasked: []string{"away"}},
	} {
		flags := flag.NewFlagSet("undelete", flag.PanicOnError)
		flags.Bool("replace", false, "")
		flags.Bool("all-orphaned", false, "")
		flags.String("node", "", "")
		_ = flags.Parse(strings.Fields(test.args))
		c := volumeClient{Context: cli.NewContext(&cli.App{}, flags, nil), all: []volumeadmin.Volume{test.present}, unasked: test.unasked}
		if got := c.doubt(wanted); (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s, with %+v: %q, want %q", test.args, test.present, got, test.want)
		}
	}
}

// TestUsageNamesBackupFlag checks that the usage lines have the flag that errors advise for choosing a backup.
func TestUsageNamesBackupFlag(t *testing.T) {
	for _, c := range volumeDataCommands() {
		takesIt := slices.ContainsFunc(c.Flags, func(f cli.Flag) bool { return f.Names()[0] == "backup" })
		for line := range strings.Lines(c.UsageText) {
			if takesIt && !strings.Contains(line, "--backup ID") {
				t.Errorf("%q lacks --backup ID", line)
			}
		}
	}
}
