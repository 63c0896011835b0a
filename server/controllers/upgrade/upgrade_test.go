package upgrade

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"skiff/internal/release"
	"skiff/internal/upgrade"
)

func TestOrder(t *testing.T) {
	for names, effects := range map[string]string{
		"s1":             "backup s1",
		"s1 s2 a":        "backup s2 s1 a",
		"s1 s2 w a arm":  "backup s2 w s1 a arm",
		"s2 s1 s3 b a c": "backup s1 s3 s2 a b c",
	} {
		w := newWorld(t, names)
		w.expect(Complete, "all servers and agents run v0.4.0", effects)
		if s := w.object.Status; int(s.Upgraded) != len(w.boxes) || s.Total != s.Upgraded || s.Nodes != nil || s.Current != "" || !meta.IsStatusConditionTrue(s.Conditions, "Ready") {
			t.Errorf("%s: %+v", names, s)
		}
		// A node that is off has not become older.
		w.boxes[len(w.boxes)-1].off = true
		w.elect(w.r.Archives)
		w.expect(Complete, "", "")
	}
}

// TestInterruptions loses each write, request and answer in turn, together with the leader's memory.
func TestInterruptions(t *testing.T) {
	for n, hit := 1, true; hit; n++ {
		w, left := newWorld(t, "s1 s2 s3 a"), n
		w.interrupt = func() error {
			if left--; left == 0 {
				return errors.New("power cut")
			}
			return nil
		}
		for range 5 {
			w.run(10 * time.Second)
			w.elect(w.r.Archives)
		}
		w.run(time.Minute)
		if effects := slices.Compact(w.effects); w.object.Status.Phase != Complete || len(effects) != 5 || effects[0] != "backup" || effects[4] != "a" {
			t.Fatalf("effect %d is lost: %v, %+v", n, w.effects, w.object.Status)
		}
		hit = left <= 0
	}
}

func TestFailure(t *testing.T) {
	w := newWorld(t, "s1 s2 s3 a")
	w.box("s3").broken = true
	w.expect(Failed, "the upgrade of server s3 has failed: it stays at v0.3.0, because it has crashed", "backup s2 s3")
	if s := w.object.Status; s.Upgraded != 1 || s.Nodes[0].Name != "s3" || !meta.IsStatusConditionTrue(s.Conditions, "Stalled") {
		t.Errorf("%+v", s)
	}
	w.box("s3").off = true
	w.elect(w.r.Archives)
	w.expect(Failed, "it has crashed", "")
	w.box("s3").off, w.box("s3").broken = false, false
	w.change(func(s *Spec) { s.Attempt++ })
	w.expect(Complete, "", "s3 s1 a")
}

func TestNodeDoesNotComeBack(t *testing.T) {
	w := newWorld(t, "s1 a b")
	for !slices.Contains(w.effects, "a") {
		w.run(watchInterval)
	}
	w.box("a").off = true
	w.expect(Failed, "agent a has not become Ready with either version", "backup s1 a")
	w.change(func(s *Spec) { s.Attempt++ })
	w.expect(Blocked, "agent a: it is not responding", "b")
	w.box("a").off = false
	w.expect(Complete, "", "")
}

func TestQuorum(t *testing.T) {
	for _, names := range []string{"s1 s2 a", "s1 s2 s3 a", "s1 s2 w a"} {
		w := newWorld(t, names)
		w.giveLeaderArchive()
		last := w.boxes[len(w.boxes)-2]
		last.off = true
		w.expect(Blocked, "the cluster would lose quorum without it, because server "+last.Name+" is not Ready", "")
		last.off, last.Behind = false, 100000
		w.expect(Blocked, "the cluster would lose quorum without it", "")
	}
	w := newWorld(t, "s1 s2 s3 s4 s5 a")
	w.box("s2").off = true
	w.expect(Blocked, "server s2: it is not responding", "backup s3 s4 s5 s1")
	w.box("s2").off = false
	w.expect(Complete, "", "s2 a")

	// A server fails during the trial of another one.
	w = newWorld(t, "s1 s2 s3")
	for !slices.Contains(w.effects, "s2") {
		w.run(watchInterval)
	}
	w.box("s3").off = true
	w.expect(Blocked, "server s2 has to restart once more, but cannot be stopped", "backup s2")
	w.box("s3").off = false
	w.expect(Complete, "", "s3 s1")
}

func TestMinReady(t *testing.T) {
	w := newWorld(t, "s1")
	w.object.Spec.MinReadySeconds = ptr.To[int64](60)
	for range 3 {
		w.box("s1").state.Ready = true
		w.run(50 * time.Second)
		w.box("s1").state.Ready = false
		w.run(time.Second)
	}
	if phase := w.box("s1").state.Phase; phase != upgrade.Trying {
		t.Errorf("a server that does not stay Ready is %q", phase)
	}
	w.box("s1").state.Ready = true
	w.expect(Complete, "", "backup s1")
}

func TestNothingChanges(t *testing.T) {
	for _, tt := range []struct {
		phase   Phase
		message string
		set     func(*world)
	}{
		{Failed, "v0.2.0 is older than v0.3.0", func(w *world) { w.object.Spec.Version = "v0.2.0" }},
		{Failed, "to v0.4 first", func(w *world) { w.object.Spec.Version = "v0.7.0" }},
		{Failed, "selector of agents is invalid", func(w *world) { w.object.Spec.AgentSelector = "a b" }},
		{Failed, "time zone", func(w *world) { w.object.Spec.Window = &Window{TimeZone: "Mars"} }},
		{Blocked, "server s1: use the package manager", func(w *world) { w.box("s1").state.Obstacle = "use the\npackage manager" }},
		{Blocked, "run `skiff upgrade skiff-amd64.tar.gz` on a server", func(w *world) { w.shared = nil }},
		{Blocked, "the backup failed, and no server is stopped without one", func(w *world) { w.backupErr = errors.New("no space") }},
	} {
		w := newWorld(t, "s1 s2 s3 a")
		tt.set(w)
		w.expect(tt.phase, tt.message, "")
	}
}

func TestAgentsThatCannot(t *testing.T) {
	w := newWorld(t, "s1 s2 a arm b c d e")
	w.shared = []string{"amd64"}
	w.box("a").off = true
	w.box("b").state.Obstacle = strings.Repeat("\x1b[2J", 2000)
	w.box("c").state.Arch = "../.."
	w.object.Spec.AgentSelector = "name!=e"
	w.expect(Blocked, "agent a: it is not responding", "backup s2 s1 d")
	for i, why := range []string{"is not responding", "no server has the archive of v0.4.0 for arm", "?[2J", "no releases for the architecture"} {
		if n := w.object.Status.Nodes[i]; !strings.Contains(n.Message, why) || len(n.Message) > maxMessage {
			t.Errorf("%+v, want %q", n, why)
		}
	}
	w.shared, w.box("a").off = []string{"arm"}, false
	w.change(func(s *Spec) { s.AgentSelector = "name notin (b,c,e)" })
	w.run(time.Minute)
	slices.Sort(w.effects)
	w.expect(Complete, "selected agents", "a arm")
}

func TestScheduled(t *testing.T) {
	w := newWorld(t, "s1 s2 a")
	w.object.Spec.Window = &Window{Start: "14:00", End: "14:01", TimeZone: "Europe/Berlin"}
	w.object.Spec.MinReadySeconds = ptr.To[int64](120)
	w.expect(Scheduled, "opens on Mon, 1 Mar 2027 at 14:00 CET", "")
	w.run(time.Hour)
	w.expect(Scheduled, "opens on Tue, 2 Mar 2027", "backup s2")
	w.object = nil
	if w.run(time.Second); w.box("s1").state.Phase != "" {
		t.Error("after the deletion, a server still has the new executable")
	}
}

func TestRestoredBackup(t *testing.T) {
	w := newWorld(t, "s1")
	for len(w.effects) == 0 {
		w.run(watchInterval)
	}
	w.id = "restored"
	w.expect(Failed, "restored from a backup", "backup")
	w.change(func(s *Spec) { s.Attempt++ })
	w.expect(Complete, "", "backup s1")
}

func TestDownload(t *testing.T) {
	w := newWorld(t, "s1 s2")
	whole := w.archive("amd64")
	mirror := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/download/v0.4.0/skiff-amd64.tar.gz":
			_, _ = rw.Write(whole)
		case "/half/skiff-amd64.tar.gz":
			_, _ = rw.Write(whole[:len(whole)/2])
		case "/other/skiff-amd64.tar.gz":
			_, _ = rw.Write(w.archive("arm"))
		default:
			http.NotFound(rw, r)
		}
	}))
	defer mirror.Close()
	w.shared = nil
	for dir, message := range map[string]string{"/half": "incomplete", "/other/": "has v0.4.0 for arm", "/none": "me:xxxxx@"} {
		w.change(func(s *Spec) { s.Mirror = strings.Replace(mirror.URL, "//", "//me:password@", 1) + dir })
		w.expect(Blocked, message, "")
	}
	// A file that somebody has only half copied is replaced.
	if err := os.WriteFile(w.r.Archives.Path(release.Archive{Version: to, Arch: "amd64"}), whole[:100], 0o600); err != nil {
		t.Fatal(err)
	}
	w.change(func(s *Spec) { s.Mirror = "" })
	w.expect(Blocked, "on the leader: the archive is incomplete", "")
	w.r.ReleasesURL = mirror.URL
	w.expect(Complete, "", "backup s2 s1")
}

func TestWindow(t *testing.T) {
	night := &Window{Days: []string{"Sat"}, Start: "22:00", End: "05:00", TimeZone: "Europe/Berlin"}
	for _, tt := range []struct {
		w          *Window
		now, opens string
	}{
		{night, "2027-03-05T12:00:00Z", "2027-03-06T21:00:00Z"},
		{night, "2027-03-07T03:59:00Z", "2027-03-06T21:00:00Z"},
		{night, "2027-03-07T04:00:00Z", "2027-03-13T21:00:00Z"},
		{night, "2027-03-28T03:00:00Z", "2027-04-03T20:00:00Z"}, // summer time has begun
		{&Window{Days: []string{"Sun"}, Start: "00:00", End: "00:00"}, "2027-03-07T23:59:00Z", "2027-03-07T00:00:00Z"},
		{&Window{Start: "2:00", End: "04:00"}, "2027-12-31T05:00:00Z", "2028-01-01T02:00:00Z"},
	} {
		now, _ := time.Parse(time.RFC3339, tt.now)
		if opens, err := tt.w.Opens(now); err != nil || opens.UTC().Format(time.RFC3339) != tt.opens {
			t.Errorf("%+v at %s: %s, %v; want %s", tt.w, tt.now, opens.UTC(), err, tt.opens)
		}
	}
}
