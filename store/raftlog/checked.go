package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// errDamaged means that the votes of this server are unknown.
var errDamaged = errors.New("it is damaged, so this server's votes are unknown: run `skiff rejoin server` if the cluster has other servers, or else `skiff backup restore`")

// Stable is a raft.StableStore in raft-boltdb. bbolt only checks its meta pages, and panics on
// other damaged pages. So each value has a checksum, and Stable returns an error for damage.
type Stable struct{ db *raftboltdb.BoltStore }

// Set implements raft.StableStore.
func (s *Stable) Set(key, value []byte) error {
	return s.db.Set(key, binary.LittleEndian.AppendUint32(append([]byte(nil), value...), valueSum(key, value)))
}

// Get implements raft.StableStore.
func (s *Stable) Get(key []byte) (value []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			value, err = nil, fmt.Errorf("%w: %v", errDamaged, r)
		}
	}()
	value, err = s.db.Get(key)
	if err != nil {
		return nil, err // raft compares the text of the error for a missing key
	}
	n := len(value) - 4
	if n < 0 || valueSum(key, value[:n]) != binary.LittleEndian.Uint32(value[n:]) {
		return nil, errDamaged
	}
	return value[:n], nil
}

// SetUint64 implements raft.StableStore.
func (s *Stable) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 implements raft.StableStore.
func (s *Stable) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err == nil && len(value) != 8 {
		err = errDamaged
	}
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}

// Close closes the file.
func (s *Stable) Close() error { return s.db.Close() }

func valueSum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}
