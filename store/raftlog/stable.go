package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"skiff/internal/files/atomicfile"
)

const (
	stableName = "stable.db"
	// formerStableName is the file that earlier versions used instead.
	formerStableName = "vote"
)

// stablePages is the number of pages in a new file. bbolt writes a change to free pages, and frees
// the pages of the previous change, so it needs half as many.
const stablePages = 16

// minStableSize is the file's size with the smallest pages, because the file may come from another
// machine.
const minStableSize = stablePages * 4096

// CreateStable creates or replaces the raft.StableStore in dir. It copies the values from an
// earlier version's file, if there is one, because a server must not vote twice in a term.
//
// All space is allocated in advance, so that a change never fails on a full disk: raft panics if it
// cannot save a term.
func CreateStable(dir string) error {
	err := createStable(dir)
	if err != nil {
		return fmt.Errorf("create raft's stable store: %w", err)
	}
	return nil
}

func createStable(dir string) error {
	values, err := readFormerStable(filepath.Join(dir, formerStableName))
	if err != nil {
		return err
	}
	path := filepath.Join(dir, stableName)
	draft := path + ".tmp"
	if err := os.RemoveAll(draft); err != nil {
		return err
	}
	db, err := raftboltdb.New(raftboltdb.Options{Path: draft, NoSync: true})
	if err != nil {
		return err
	}
	s := &Stable{db}
	for key, value := range values {
		err = errors.Join(err, s.Set([]byte(key), value))
	}
	if err := errors.Join(err, s.Close()); err != nil {
		return err
	}
	b, err := os.ReadFile(draft)
	if err != nil {
		return err
	}
	// The padding is written, because a hole would have no space of its own.
	b = append(b, make([]byte, max(0, stablePages*os.Getpagesize()-len(b)))...)
	return errors.Join(atomicfile.WriteSync(path, b, 0o600), os.Remove(draft))
}

// OpenStable opens the store that CreateStable has created in dir. It removes an earlier version's
// file, which is no longer valid.
func OpenStable(dir string) (*Stable, error) {
	s, err := openStable(filepath.Join(dir, stableName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("raft's stable store is missing, so this server's votes are unknown: run `skiff rejoin server` if the cluster has other servers, or else `skiff backup restore`: %w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("open raft's stable store: %w", err)
	}
	if err := os.RemoveAll(filepath.Join(dir, formerStableName)); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func openStable(path string) (s *Stable, err error) {
	file, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if file.Size() < minStableSize { // bbolt makes a new database of an empty file
		return nil, fmt.Errorf("%s: %w", path, errDamaged)
	}
	defer func() {
		if r := recover(); r != nil {
			s, err = nil, fmt.Errorf("%s: %w: %v", path, errDamaged, r)
		}
	}()
	db, err := raftboltdb.New(raftboltdb.Options{
		Path: path,
		BoltOptions: &bbolt.Options{
			Timeout: time.Second, NoStatistics: true, FreelistType: bbolt.FreelistMapType,
			// The free list is written, too. Otherwise bbolt would build it in a separate
			// goroutine, where a damaged page would crash the process.
			NoFreelistSync: false,
			OpenFile: func(name string, flag int, perm os.FileMode) (*os.File, error) {
				return os.OpenFile(name, flag&^os.O_CREATE, perm)
			},
		},
	})
	if errors.Is(err, bbolterrors.ErrInvalid) || errors.Is(err, bbolterrors.ErrChecksum) {
		return nil, fmt.Errorf("%s: %w: %v", path, errDamaged, err)
	}
	if err != nil {
		return nil, err
	}
	return &Stable{db}, nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// formerSlotSize is the size of a slot. Earlier versions wrote their stable store to two slots in
// turn, so that a torn write left the previous one intact.
const formerSlotSize = 4096

// readFormerStable returns the values in an earlier version's file, nil if there is none.
func readFormerStable(path string) (map[string][]byte, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var latest uint64
	var values map[string][]byte
	for ; len(b) >= formerSlotSize; b = b[formerSlotSize:] {
		if seq, v, ok := decodeFormerSlot(b[:formerSlotSize]); ok && seq > latest {
			latest, values = seq, v
		}
	}
	return values, nil
}

// A slot is: crc32c of the rest (4), length of the rest (4), sequence number
// (8), then for each value the lengths (2, 2) and bytes of its key and value.
func decodeFormerSlot(buf []byte) (seq uint64, values map[string][]byte, ok bool) {
	n := binary.LittleEndian.Uint32(buf[4:])
	if n < 8 || n > formerSlotSize-8 || crc32.Checksum(buf[4:8+n], castagnoli) != binary.LittleEndian.Uint32(buf) {
		return 0, nil, false
	}
	seq, rest := binary.LittleEndian.Uint64(buf[8:]), buf[16:8+n]
	values = map[string][]byte{}
	for len(rest) >= 4 {
		k, v := int(binary.LittleEndian.Uint16(rest)), int(binary.LittleEndian.Uint16(rest[2:]))
		rest = rest[4:]
		if len(rest) < k+v {
			return 0, nil, false
		}
		values[string(rest[:k])], rest = rest[k:k+v], rest[k+v:]
	}
	return seq, values, true
}
