package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestZerosAfterRestart checks that a journal is initialized ahead of its records, although the last start has read it.
func TestZerosAfterRestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal.0")
	for start := range int64(2) {
		f, err := openFile(path, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		end := headerSize + start*2*zeroAhead
		for range 2 {
			_, err := f.WriteAt([]byte{1}, end)
			if end++; errors.Join(err, f.Sync()) != nil {
				t.Fatal(err)
			}
		}
		if ahead := f.(*osFile).initialized - end; ahead <= 0 || ahead > zeroAhead {
			t.Errorf("start %d: %d bytes count as initialized", start, ahead)
		}
		if _, err := os.ReadFile(path); errors.Join(err, f.Close()) != nil {
			t.Fatal(err)
		}
	}
}
