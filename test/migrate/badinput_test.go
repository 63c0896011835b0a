package migrate

import (
	"strings"
	"testing"

	"skiff/test/migrate/standin"
)

// refuses runs a command that must fail with some words.
func (l *lab) refuses(command string, words ...string) {
	l.t.Helper()
	r := l.Try(command)
	l.t.Logf("%s: %s", command, r.Stderr)
	if r.Code == 0 || strings.Count(r.Stderr, "\n") != 1 {
		l.t.Errorf("%s: exit code %d, want an error of one line:\n%s", command, r.Code, r.Stderr)
	}
	mentions(l.t, r.Stdout+r.Stderr, words...)
}

func TestBadInput(t *testing.T) {
	slow(t)
	l := newLab(t, twoApps...)
	l.fill()
	const version, unit = standin.Parts + "/version", "/etc/systemd/system/k3s.service"
	for _, c := range []struct{ name, before, command, want, after string }{
		{"too old", "cp " + version + " /tmp; echo v1.19.16+k3s1 >" + version, migrate, "upgrade it to", ""},
		{"too new", "echo v1.99.0+k3s1 >" + version, migrate, "get a newer Skiff", "cp /tmp/version " + version},
		{"too little space", "fallocate -l $(($(df --output=avail / | tail -n 1) - 200000))K /full", migrate, "too little space", "rm /full"},
		{"no confirmation", "", "skiff migrate k3s", "--yes", ""},
		{"nothing to undo", "", undo, "no migration", ""},
		{"nothing to finish", "", finish, "no migration", ""},
		{"data directory inside of k3s", "", migrate + " --data-dir /var/lib/rancher/k3s/skiff", "another directory", ""},
		{"not running", "systemctl stop k3s", migrate, "systemctl start k3s", ""},
		{"no k3s", "mv " + unit + " /root", migrate, "--from-kubeconfig", "mv /root/k3s.service " + unit + "; systemctl start k3s"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := l.in(t)
			l.Sh(c.before)
			l.unchanged(func() { l.refuses(c.command, c.want) })
			l.Sh(c.after)
		})
	}
	l.expectK3s()
	l.expectRestarts(0)

	t.Run("second run", func(t *testing.T) {
		l := l.in(t)
		l.Sh("mkdir -p " + journalDir)
		l.Hold(migrate, journalDir, l.journalWrite(4), func() {
			for _, command := range []string{migrate, undo, finish} {
				l.refuses(command, "skiff migrate status")
			}
		})
		l.expectSkiff()
		l.refuses(migrate, "skiff migrate finish")
		l.Sh(finish)
		l.refuses(migrate, "already")
		l.expectRestarts(1)
	})
}
