package backup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skiff/server/backup"
)

// archive returns an archive with a random state of the given size, and the state.
func archive(t *testing.T, passphrase string, size int) (sealed, state []byte) {
	t.Helper()
	state = make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(state) // never fails
	var b bytes.Buffer
	err := backup.Write(&b, passphrase, backup.Contents{
		Header: backup.Header{Node: "one", Cluster: "C", Time: time.Unix(1e9, 0)},
		Files:  map[string][]byte{"token": []byte("t"), "pki/ca.key": []byte("secret")},
		State: func(w io.Writer) error {
			for part := range slices.Chunk(state, 1000) {
				if _, err := w.Write(part); err != nil {
					return err
				}
			}
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.Bytes(), state
}

func TestArchive(t *testing.T) {
	for _, size := range []int{1, 1 << 20, 3<<20 + 7} {
		sealed, state := archive(t, "p", size)
		if bytes.Contains(sealed, []byte("secret")) {
			t.Error("the archive contains a file in plain text")
		}
		a, err := backup.Open(bytes.NewReader(sealed), "p")
		if err != nil {
			t.Fatal(err)
		}
		if a.Header.Node != "one" || a.Header.Skiff == "" || !a.Header.Time.Equal(time.Unix(1e9, 0)) {
			t.Errorf("header %+v", a.Header)
		}
		if names := slices.Sorted(maps.Keys(a.Files)); fmt.Sprint(names) != "[pki/ca.key token]" || string(a.Files["token"]) != "t" {
			t.Errorf("files %v", names)
		}
		if got, err := io.ReadAll(a); err != nil || !bytes.Equal(got, state) {
			t.Errorf("state of %d bytes: read %d bytes, %v", size, len(got), err)
		}
	}
}

// TestDamagedArchive checks that Open or Verify detects any changed byte, and truncation at any
// point.
func TestDamagedArchive(t *testing.T) {
	sealed, _ := archive(t, "p", 200_000)
	read := func(data []byte) error {
		a, err := backup.Open(bytes.NewReader(data), "p")
		if err == nil {
			_, err = io.Copy(io.Discard, a)
		}
		return err
	}
	for at := 0; at < len(sealed); at += len(sealed) / 7 {
		changed := slices.Clone(sealed)
		changed[at] ^= 1
		if err := read(changed); err == nil {
			t.Errorf("changed byte %d of %d was not detected", at, len(sealed))
		}
		if err := read(sealed[:at]); err == nil {
			t.Errorf("truncation at byte %d of %d was not detected", at, len(sealed))
		}
	}
	if _, err := backup.Open(bytes.NewReader(sealed), "q"); !errors.Is(err, backup.ErrPassphrase) {
		t.Errorf("wrong passphrase: %v", err)
	}
	if _, err := backup.Open(strings.NewReader("apiVersion: v1\n"), "p"); err == nil || !strings.Contains(err.Error(), "not a skiff backup, or damaged") {
		t.Errorf("not an archive: %v", err)
	}
}

func TestPlaces(t *testing.T) {
	for name, tt := range map[string]struct{ s3, err string }{
		"/srv/backups":  {},
		"s3://":         {"k", "has no bucket"},
		"s3://b/x":      {"k", ""},
		"s3://b/y/":     {"", "needs an access key"},
		"backups.local": {},
	} {
		t.Setenv("AWS_ACCESS_KEY_ID", "")
		p, err := backup.NewStorage(name, backup.S3{AccessKey: tt.s3, SecretKey: tt.s3})
		if tt.err != "" {
			if err == nil || !strings.Contains(err.Error(), tt.err) {
				t.Errorf("%s: got %v, want %q", name, err, tt.err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		// URLs from a list can be split and opened.
		at, file := backup.Split(p.URL("f.skiff"))
		again, err := backup.NewStorage(at, backup.S3{AccessKey: tt.s3, SecretKey: tt.s3})
		if err != nil || again.URL(file) != p.URL("f.skiff") {
			t.Errorf("%s is %s, %s, %v", p.URL("f.skiff"), at, file, err)
		}
	}
}

// TestScheduler simulates servers that make backups for a month, with restarts and a broken disk.
func TestScheduler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "made")
		place, err := backup.NewStorage(dir, backup.S3{})
		if err != nil {
			t.Fatal(err)
		}
		revision := int64(0)
		var broken error
		cluster := "a"
		run := func(node string, d time.Duration) {
			k := backup.NewScheduler(backup.Config{
				Storage: place, Node: node, Cluster: cluster, Store: "s", Interval: 12 * time.Hour, Keep: 5, Log: slog.New(slog.DiscardHandler),
				Revision: func() int64 { revision++; return revision },
				Write: func(_ context.Context, w io.Writer) error {
					_, err := io.WriteString(w, "x")
					return errors.Join(err, broken)
				},
			})
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			if err := k.Run(ctx); err != nil {
				t.Error(err)
			}
		}
		ages := func(node string) (list []time.Duration) {
			all, err := backup.List(t.Context(), place)
			if err != nil {
				t.Fatal(err)
			}
			for _, b := range all {
				if b.Node == node {
					list = append(list, time.Since(b.Time).Round(time.Hour))
				}
			}
			return list
		}
		for range 30 {
			run("one", 24*time.Hour)
		}
		made := ages("one")
		if len(made) != 5 || made[4] > 12*time.Hour {
			t.Fatalf("backups after a month: %v", made)
		}
		for i := range 4 {
			if made[i]-made[i+1] != 12*time.Hour {
				t.Errorf("interval between two backups: %v", made[i]-made[i+1])
			}
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) != 5 {
			t.Errorf("%d files, %v", len(files), err)
		}
		before := ages("one")[4]
		broken = errors.New("no space left")
		run("one", 24*time.Hour)
		if after := ages("one"); len(after) != 5 || after[4] != before+24*time.Hour {
			t.Errorf("after a failure: %v", after)
		}
		broken = nil
		run("one", time.Hour)
		if after := ages("one"); after[4] > time.Hour {
			t.Errorf("after a machine was off, the newest backup is %v old", after[4])
		}
		broken = errors.New("no space left")
		time.AfterFunc(20*time.Hour, func() { broken = nil })
		run("one", 21*time.Hour)
		if after := ages("one"); after[4] > time.Hour {
			t.Errorf("an hour after the disk has space again, the newest backup is %v old", after[4])
		}
		run("two", time.Hour)
		if len(ages("two")) != 1 || len(ages("one")) != 5 {
			t.Errorf("backups of the other server %v, of the first %v", ages("two"), ages("one"))
		}
		// A server of another cluster has the same name and an older state.
		cluster, revision = "b", 0
		run("one", time.Hour)
		if all := ages("one"); len(all) != 6 {
			t.Errorf("backups of two servers with the same name: %v", all)
		}
	})
}
