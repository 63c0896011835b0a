package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/store"
	"skiff/store/cluster"
)

// holding returns the files below dir that contain text.
func holding(t *testing.T, dir, text string) (names []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(filepath.Join(dir, path))
		if bytes.Contains(b, []byte(text)) {
			names = append(names, path)
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(dir); err == nil {
			return holding(t, dir, text) // the store has renamed a file, which must not be missed
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// TestPurge looks for deleted and overwritten values in all files.
func TestPurge(t *testing.T) {
	for _, cfg := range []cluster.Config{
		{},
		// With this configuration, journals change and the state is flushed constantly.
		{JournalSize: 16 << 10, FlushEntries: 3, SnapshotEntries: 50, TrailingLogs: 20},
	} {
		t.Run(fmt.Sprint(cfg.JournalSize), func(t *testing.T) {
			cfg.Dir = t.TempDir()
			s := open(t, cfg)
			write := func(key, value string) {
				t.Helper()
				op := store.Op{Key: key, Expect: store.AnyRevision}
				if value != "" {
					op.Value = []byte(value)
				}
				if _, err := s.Txn(t.Context(), op); err != nil {
					t.Fatal(err)
				}
			}
			secret := strings.Repeat("TREASURE", 100)
			for i := range 40 {
				write(fmt.Sprint("secrets/", i), secret)
				write(fmt.Sprint("pods/", i), strings.Repeat("x", 500))
			}
			for i := range 40 {
				write(fmt.Sprint("secrets/", i), []string{"", "sealed"}[i%2])
			}
			if len(holding(t, cfg.Dir, "TREASURE")) == 0 {
				t.Fatal("nothing to purge")
			}
			w, err := s.Watch("pods/", s.Revision())
			if err != nil {
				t.Fatal(err)
			}
			defer w.Close()
			if err := s.Purge(t.Context(), 1); err != nil {
				t.Fatal(err)
			}
			if names := holding(t, cfg.Dir, "TREASURE"); len(names) > 0 {
				t.Errorf("after Purge it is in %v", names)
			}
			write("pods/later", "here")
			if batch, err := w.Next(t.Context()); err != nil || batch.Events[0].Key != "pods/later" {
				t.Errorf("a watch goes on with %v, %v", batch, err)
			}
			// A generation is purged once.
			write("secrets/again", secret)
			if err := s.Purge(t.Context(), 1); err != nil || len(holding(t, cfg.Dir, "TREASURE")) == 0 {
				t.Errorf("a second call with the same generation purged, or failed: %v", err)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			s = open(t, cfg)
			if n, err := s.Count(t.Context(), ""); err != nil || n != 40+20+2 {
				t.Errorf("after a start there are %d keys, %v", n, err)
			}
			write("pods/last", "here")
		})
	}
}
