package volumeadmin

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/volumedata"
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

// TestWayBack checks that status only gives commands for copies that are in reach.
func TestWayBack(t *testing.T) {
	const restore, failover = "skiff volume restore shop/data", "skiff volume failover shop/data"
	saved := time.Unix(1e9, 0)
	standby := func(node string, lead time.Duration) volumedata.Standby {
		return volumedata.Standby{Node: node, Time: saved.Add(lead)}
	}
	silent := answer{node: box, err: errors.New("off")}
	for name, tc := range map[string]struct {
		node    answer
		target  string
		standby volumedata.Standby
		want    string
	}{
		"backups in a directory":        {node: silent, target: "/nas", want: restore},
		"backups on another node":       {node: silent, target: "node://up", want: restore},
		"backups on the same node":      {node: silent, target: "node://box/usb", want: "until node box is back"},
		"its node has left":             {node: answer{node: other}, target: "node://box", want: "until node box is back"},
		"missing, and backups are away": {node: answer{node: box}, target: "node://down", want: "until node down is back"},
		"a newer standby":               {silent, "/nas", standby("up", time.Hour), failover},
		"a newer standby is away":       {silent, "/nas", standby("down", time.Hour), restore},
		"an older standby":              {silent, "/nas", standby("up", -time.Hour), restore},
		"only an older standby is left": {silent, "node://box", standby("up", -time.Hour), failover},
	} {
		pv, s := newVolume("pv", box, corev1.VolumeBound), volumedata.Status{Standby: tc.standby}
		s.Backup.Latest.Time, s.Backup.Latest.Target = saved, tc.target
		volumedata.SetStatus(pv, s)
		all := map[string]*corev1.PersistentVolume{"pv": pv}
		o := objects{before: all, after: all, reachable: func(node string) bool { return node == "up" }}
		o.setClaims([]corev1.PersistentVolumeClaim{*claim("data", "pv")})
		r := compare([]answer{tc.node}, o)
		r.addProtection(o, nil, &backup.VolumeOptions{})
		if got := fmt.Sprint(r.Problems); !strings.Contains(got, tc.want) || tc.want != restore && strings.Contains(got, restore) {
			t.Errorf("%s: got %s, want %q", name, got, tc.want)
		}
	}
}
