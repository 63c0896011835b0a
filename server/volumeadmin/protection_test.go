package volumeadmin

import (
	"fmt"
	"testing"
	"time"

	"skiff/server/backup"
)

// TestOverdueCopies checks when a volume without a recent backup and standby is reported as such.
func TestOverdueCopies(t *testing.T) {
	for name, tc := range map[string]struct {
		state           State
		elsewhere, want string
	}{
		"in use":                   {"Bound", "", "[StandbyStale VolumeBackupFailing]"},
		"in use, and on two nodes": {"Bound", "other", "[VolumeOnTwoNodes StandbyStale VolumeBackupFailing]"},
		"only on the other node":   {Missing, "other", "[VolumeOnTwoNodes]"},
		"on two nodes, one silent": {Unknown, "other", "[VolumeOnTwoNodes VolumeUnreachable]"},
		"its node is silent":       {Unknown, "", "[VolumeUnreachable]"},
	} {
		c := protection{Volume: &Volume{Volume: live, Node: box.Name, State: tc.state}}
		c.Standby, c.Data.Elsewhere, c.Data.Backup.Latest.Time = true, tc.elsewhere, time.Unix(1e9, 0)
		c.check(&backup.VolumeOptions{Interval: time.Hour})
		var names []string
		for _, p := range c.problems {
			names = append(names, p.Name)
		}
		if fmt.Sprint(names) != tc.want {
			t.Errorf("%s: got %v, want %s", name, names, tc.want)
		}
	}
}
