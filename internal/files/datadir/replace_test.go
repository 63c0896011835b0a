package datadir

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func writeAll(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// readAll returns the files in a directory, without locks and markers.
func readAll(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || e.Name() == "lock" || e.Name() == markerName {
			return err
		}
		text, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// stagedAgent returns the files of a server, and a replacement that has staged those of an agent.
func stagedAgent(t *testing.T) (dir string, before map[string]string, r *Replacement) {
	t.Helper()
	dir = t.TempDir()
	d, err := Open(dir, Server)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.Update(func(m *Marker) { m.Role, m.Node, m.Store = Server, "box", "old" }), d.Close()); err != nil {
		t.Fatal(err)
	}
	before = map[string]string{"store/raft/log": "old", "token": "old", "agent/server": "old", "agent/node.key": "key", "volumes/a/photo": "photo"}
	writeAll(t, dir, before)
	if r, err = NewReplacement(dir); err != nil {
		t.Fatal(err)
	}
	writeAll(t, r.Staged(), map[string]string{"agent/server": "new", "agent/client.crt": "new", "volumes/a/photo": "not state"})
	return dir, before, r
}

// TestReplacementInterrupted cuts the power after each step of a plan.
func TestReplacementInterrupted(t *testing.T) {
	for done, last := 0, false; !last; done++ {
		dir, _, r := stagedAgent(t)
		m, err := ReadMarker(dir)
		if err != nil {
			t.Fatal(err)
		}
		m.Role, m.Store = Agent, ""
		p, err := r.writePlan(m)
		if err = errors.Join(err, r.Intend("leave")); err != nil {
			t.Fatal(err)
		}
		steps := p.steps(dir)
		last = done == len(steps)
		for _, step := range steps[:done] {
			if err := step(); err != nil {
				t.Fatal(err)
			}
		}
		r.lock.Close()
		if Intent(dir, new(string)) {
			t.Errorf("after %d steps, the intent is carried out again", done)
		}
		d, err := Open(dir, Agent)
		if err != nil {
			t.Fatalf("after %d steps: %v", done, err)
		}
		d.Close()
		want := map[string]string{
			"agent/server": "new", "agent/client.crt": "new", "agent/node.key": "key", "volumes/a/photo": "photo",
			p.Aside + "/store/raft/log": "old", p.Aside + "/token": "old", p.Aside + "/agent/server": "old",
		}
		if got := readAll(t, dir); !maps.Equal(got, want) {
			t.Errorf("after %d steps: %v", done, got)
		}
		if was, err := ReadMarker(filepath.Join(dir, p.Aside)); err != nil || was == nil || was.Store != "old" {
			t.Errorf("after %d steps, the former marker is %+v, %v", done, was, err)
		}
	}
}

// TestReplacementWithoutPlan checks that a start leaves a command alone, and discards what a dead one has staged.
func TestReplacementWithoutPlan(t *testing.T) {
	dir, before, r := stagedAgent(t)
	if err := errors.Join(r.Intend("leave"), Settle(dir)); err != nil || !exists(r.Staged()) {
		t.Fatalf("a start during a replacement: %v", err)
	}
	if _, err := NewReplacement(dir); err == nil || !strings.Contains(err.Error(), "in progress") {
		t.Errorf("a second replacement: %v", err)
	}
	r.lock.Close()
	if intent := ""; !Intent(dir, &intent) || intent != "leave" {
		t.Errorf("the intent is %q", intent)
	}
	d, err := Open(dir, Server)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if got := readAll(t, dir); !maps.Equal(got, before) || d.Marker().Store != "old" {
		t.Errorf("the directory has %v, and the marker %+v", got, d.Marker())
	}
}

// TestReplacementsKeepAll checks that two replacements within a second do not share a directory.
func TestReplacementsKeepAll(t *testing.T) {
	dir, _, r := stagedAgent(t)
	for _, want := range []string{"old", "new"} {
		d, err := Open(dir, Server)
		if err != nil {
			t.Fatal(err)
		}
		aside, err := r.Commit(d, func(*Marker) {})
		if err = errors.Join(err, d.Close(), r.Close()); err != nil {
			t.Fatal(err)
		}
		if got := readAll(t, aside)["agent/server"]; got != want {
			t.Errorf("%s has %q, want %q", aside, got, want)
		}
		if r, err = NewReplacement(dir); err != nil {
			t.Fatal(err)
		}
	}
	r.Close()
}
