package backup_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	clocktesting "k8s.io/utils/clock/testing"

	"skiff/internal/files/objectstore"
	"skiff/server/backup"
)

var home = backup.Origin{Node: "one", Cluster: "c1", Store: "s1"}

// keepTwo returns the configuration of a server that keeps two archives in dir.
func keepTwo(t *testing.T, dir string, origin backup.Origin, revision int64, content string) backup.Config {
	t.Helper()
	storage, err := backup.NewStorage(dir, backup.S3{})
	if err != nil {
		t.Fatal(err)
	}
	return backup.Config{
		Storage: storage, Origin: origin, Interval: 12 * time.Hour, Keep: 2, Log: slog.New(slog.DiscardHandler),
		Revision: func() int64 { return revision },
		Write: func(_ context.Context, w io.Writer) error {
			_, err := io.WriteString(w, content)
			return err
		},
	}
}

// contents returns the contents of all files in dir, sorted.
func contents(t *testing.T, dir string) string {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	var all []string
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, string(content))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// TestRetention makes the archives 1 and 2, and then 3, 4 and 5 under other circumstances.
func TestRetention(t *testing.T) {
	for name, c := range map[string]struct {
		origin   backup.Origin
		revision int64 // 100 before
		year     int   // 2030 before
		want     string
	}{
		"nothing special":        {home, 200, 2031, "4 5"},
		"restored":               {backup.Origin{Node: "one", Cluster: "c1", Store: "s2"}, 50, 2031, "1 2 4 5"},
		"an image of the disk":   {home, 50, 2031, "4 5"},
		"idle with a wrong time": {home, 100, 1970, "4 5"},
		"another server":         {backup.Origin{Node: "two", Cluster: "c1", Store: "s1"}, 200, 2031, "1 2 4 5"},
		"a new installation":     {backup.Origin{Node: "one", Cluster: "c2", Store: "s2"}, 1, 2031, "1 2 4 5"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for n := 1; n <= 5; n++ {
				cfg, year := keepTwo(t, dir, c.origin, c.revision, fmt.Sprint(n)), c.year
				if n <= 2 {
					cfg, year = keepTwo(t, dir, home, 100, fmt.Sprint(n)), 2030
				}
				cfg.Clock = clocktesting.NewFakeClock(time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC))
				if err := backup.NewScheduler(cfg).Make(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if got := contents(t, dir); got != c.want {
				t.Errorf("kept %s, want %s", got, c.want)
			}
		})
	}
}

func TestOtherFilesStay(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{
		"one_c1_000000000000007_20200101T000000Z.skiff":  "older-version",
		"one_c1_s1_000000_7_20200101T000000Z.skiff.keep": "copy",
		"one_c1_s1_000000_7_20200101T000000Z (1).skiff":  "download",
		"one_c1_s1_0_7_20200101T000000Z.skiff":           "renamed",
		"before-the-move.skiff":                          "saved",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cfg := keepTwo(t, dir, home, 9, "new")
	for range 3 {
		if err := backup.NewScheduler(cfg).Make(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := contents(t, dir), "copy download new new older-version renamed saved"; got != want {
		t.Errorf("kept %s, want %s", got, want)
	}
	if list, err := backup.List(t.Context(), cfg.Storage); err != nil || len(list) != 3 || list[0].Revision != 7 {
		t.Errorf("listed %v, %v", list, err)
	}
}

func runFor(t *testing.T, cfg backup.Config, d time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	if err := backup.NewScheduler(cfg).Run(ctx); err != nil {
		t.Error(err)
	}
}

func TestFirstBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		runFor(t, keepTwo(t, dir, home, 1, "early"), 4*time.Minute)
		runFor(t, keepTwo(t, dir, home, 1, "first"), 10*time.Minute)
		runFor(t, keepTwo(t, dir, home, 1, "restarted"), time.Hour)
		if got := contents(t, dir); got != "first" {
			t.Errorf("made %q", got)
		}
	})
}

type appendOnly struct{ objectstore.Store }

func (appendOnly) Remove(context.Context, string) error { return errors.New("access denied") }

// TestCannotRemove checks that a storage which keeps all files is not filled by further attempts.
func TestCannotRemove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := keepTwo(t, t.TempDir(), home, 1, "")
		cfg.Storage = appendOnly{cfg.Storage}
		runFor(t, cfg, 72*time.Hour)
		if list, err := backup.List(t.Context(), cfg.Storage); err != nil || len(list) < 6 || len(list) > 7 {
			t.Errorf("%d backups in three days, %v", len(list), err)
		}
	})
}
