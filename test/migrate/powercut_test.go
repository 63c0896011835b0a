package migrate

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

const journalDir = "/var/lib/skiff-migration"

type journal struct {
	Phase string
	Steps []string
}

// journal returns the zero value if there is none.
func (l *lab) journal() (j journal) {
	if text, err := os.ReadFile(l.Path(journalDir + "/journal.json")); err == nil {
		if err := json.Unmarshal(text, &j); err != nil {
			l.t.Errorf("the journal: %v", err)
		}
	}
	return j
}

func (j journal) step() string {
	if len(j.Steps) == 0 {
		return ""
	}
	return j.Steps[len(j.Steps)-1]
}

// journalWrite selects the moment before the nth new version of the journal is written. That is when
// a step has done all its work, and nothing records that yet.
func (l *lab) journalWrite(n int) func(string) bool {
	return func(name string) bool {
		if name != "journal.json" && strings.Contains(name, "journal.json") {
			n--
		}
		return n == 0
	}
}

// cut runs a command until it opens a file of dir at a moment, and cuts the power. It reports whether the moment has come.
func (l *lab) cut(command, dir string, when func(name string) bool) bool {
	l.t.Helper()
	l.Sh("mkdir -p " + journalDir + " && sync -f /")
	held := l.Hold(command, dir, when, func() {
		j := l.journal()
		l.t.Logf("power cut in phase %q, step %q", j.Phase, j.step())
		l.PowerOff()
	})
	if held {
		l.PowerOn()
	}
	return held
}

// recover checks that one of the clusters comes up by itself with everything, and reports whether that is Skiff.
func (l *lab) recover() (skiff bool) {
	l.t.Helper()
	var j journal
	l.eventually(func() error {
		// Without Skiff's service, nothing looks at the journal, and k3s is as it was.
		if j = l.journal(); slices.Contains([]string{"", "moved", "finishing"}, j.Phase) || len(j.Steps) <= 1 && l.Try("systemctl is-enabled skiff").Code != 0 {
			return nil
		}
		return fmt.Errorf("the migration stays in phase %q, step %q", j.Phase, j.step())
	})
	if j.Phase == "moved" || j.Phase == "finishing" {
		l.expectSkiff()
		return true
	}
	l.expectK3s()
	if l.journal().Phase != "" {
		l.Sh(undo)
	}
	return false
}

// eachMoment calls try for each write of the journal, until it reports that there was none, and once
// for the moment when only some volumes have been renamed.
func (l *lab) eachMoment(try func(l *lab, dir string, when func(string) bool) bool) {
	const storage = "/var/lib/rancher/k3s/storage"
	l.t.Run("between volumes", func(t *testing.T) {
		l := l.in(t)
		oneIsHere := func(string) bool {
			entries, _ := os.ReadDir(l.Path(storage))
			return len(slices.DeleteFunc(entries, func(e os.DirEntry) bool { return !e.IsDir() })) == 1
		}
		if !try(l, storage, oneIsHere) {
			t.Error("the moment has not come")
		}
	})
	const most = 30
	for n, more := 1, true; more && n < most; n++ {
		l.t.Run(fmt.Sprint(n), func(t *testing.T) {
			l := l.in(t)
			more = false // after a fatal error, the box is of no use
			if more = try(l, journalDir, l.journalWrite(n)); !more && n == 1 {
				t.Error("the journal was not written")
			}
		})
	}
}

func TestPowerCutInMove(t *testing.T) {
	slow(t)
	l := newLab(t, twoApps...)
	l.fill()
	l.eachMoment(func(l *lab, dir string, when func(string) bool) bool {
		came := l.cut(migrate, dir, when)
		if !came {
			l.PowerCut()
		}
		if l.recover() {
			l.Sh(undo)
			l.expectK3s()
		}
		return came
	})
}

func TestPowerCutInUndo(t *testing.T) {
	slow(t)
	l := newLab(t, twoApps...)
	l.fill()
	l.eachMoment(func(l *lab, dir string, when func(string) bool) bool {
		if l.journal().Phase != "moved" {
			l.Sh(migrate)
		}
		came := l.cut(undo, dir, when)
		if !came {
			l.PowerCut()
		}
		l.recover()
		return came
	})
}

func TestPowerCutInFinish(t *testing.T) {
	slow(t)
	l := newLab(t, twoApps...)
	l.fill()
	l.Sh(migrate)
	finishing := func(string) bool { return l.journal().Phase == "finishing" }
	for _, moment := range []struct {
		dir  string
		when func(string) bool
	}{
		{journalDir, l.journalWrite(1)},
		{"/var/lib/rancher/k3s/agent/containerd/io.containerd.snapshotter.v1.overlayfs", finishing},
		{"/var/lib/rancher/k3s/data", finishing},
		{"/etc/rancher/k3s/config.yaml.d", finishing},
	} {
		if !l.cut(finish, moment.dir, moment.when) {
			t.Fatalf("finish has not opened %s", moment.dir)
		}
		l.expectSkiff()
	}
	l.refuses(undo, "skiff migrate finish")
	l.Sh(finish)
	l.PowerCut()
	l.expectSkiff()
	l.Sh("set -x; for gone in /usr/local/bin/k3s /var/lib/rancher/k3s/agent/containerd " + journalDir + "/journal.json; do test ! -e $gone; done; kubectl get nodes")
}
