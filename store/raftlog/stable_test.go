package raftlog_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/store/raftlog"
)

// TestFormerStable converts a vote from before Skiff used raft-boltdb.
func TestFormerStable(t *testing.T) {
	dir := t.TempDir()
	former, err := os.ReadFile("testdata/vote")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "vote")
	if err := os.WriteFile(path, former, 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the first time, it may not get further
		if err := raftlog.CreateStable(dir); err != nil {
			t.Fatal(err)
		}
	}
	want := uint64(7)
	for range 2 {
		s, err := raftlog.OpenStable(dir)
		if err != nil {
			t.Fatal(err)
		}
		term, err := s.GetUint64([]byte("CurrentTerm"))
		voted, errVoted := s.GetUint64([]byte("LastVoteTerm"))
		candidate, errCandidate := s.Get([]byte("LastVoteCand"))
		if err := errors.Join(err, errVoted, errCandidate); err != nil {
			t.Fatal(err)
		}
		if term != want || voted != 7 || string(candidate) != "192.0.2.2:6443" {
			t.Errorf("term %d, voted for %s in term %d; want term %d", term, candidate, voted, want)
		}
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the former file is still there: %v", err)
		}
		want++
		if err := errors.Join(s.SetUint64([]byte("CurrentTerm"), want), s.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// TestMissingStable checks that a server that has lost its votes does not start.
func TestMissingStable(t *testing.T) {
	if _, err := raftlog.OpenStable(t.TempDir()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("opened what is missing: %v", err)
	}
}

// TestDamagedStable checks that a server whose votes may be damaged does not start.
func TestDamagedStable(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"empty":    func([]byte) []byte { return nil },
		"half":     func(b []byte) []byte { return b[:len(b)/2] },
		"no pages": func(b []byte) []byte { clear(b[2*os.Getpagesize():]); return b },
		"a changed term": func(b []byte) []byte {
			term := []byte("CurrentTerm")
			for i := bytes.Index(b, term); i >= 0; {
				b[i+len(term)+7] ^= 1
				next := bytes.Index(b[i+1:], term)
				if next < 0 {
					break
				}
				i += 1 + next
			}
			return b
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := raftlog.CreateStable(dir); err != nil {
				t.Fatal(err)
			}
			s, err := raftlog.OpenStable(dir)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(s.SetUint64([]byte("CurrentTerm"), 7), s.Close()); err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(dir, "stable.db")
			b, err := os.ReadFile(path)
			if err == nil {
				err = os.WriteFile(path, damage(b), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			s, err = raftlog.OpenStable(dir)
			if err == nil {
				_, err = s.GetUint64([]byte("CurrentTerm"))
			}
			if err == nil || !strings.Contains(err.Error(), "skiff rejoin server") {
				t.Errorf("error %v", err)
			}
		})
	}
}
