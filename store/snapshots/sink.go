package snapshots

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/hashicorp/raft"

	"skiff/internal/files/atomicfile"
)

// Create implements raft.SnapshotStore. This server's own snapshot may be written while
// another one arrives from the leader.
func (s *Store) Create(v raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if v != raft.SnapshotVersionMax {
		return nil, fmt.Errorf("create a snapshot: version %d is not supported", v)
	}
	f, err := s.openSpare()
	if err != nil {
		return nil, fmt.Errorf("create a snapshot: %w", err)
	}
	return &sink{
		store: s, file: f, path: f.Name(), out: bufio.NewWriterSize(io.NewOffsetWriter(f, headerSize), 64<<10),
		meta: raft.SnapshotMeta{
			// The leading zeros make the names sort by age.
			ID:      fmt.Sprintf("%020d-%020d", term, index),
			Version: v, Index: index, Term: term,
			Configuration: configuration, ConfigurationIndex: configurationIndex,
		},
	}, nil
}

// sink is a raft.SnapshotSink. Its file is renamed when it is complete.
type sink struct {
	store *Store
	file  *os.File
	path  string
	out   *bufio.Writer
	meta  raft.SnapshotMeta
	done  bool
}

// ID implements raft.SnapshotSink.
func (s *sink) ID() string { return s.meta.ID }

// Write implements io.Writer.
func (s *sink) Write(b []byte) (int, error) {
	n, err := s.out.Write(b)
	s.meta.Size += int64(n)
	return n, err
}

// Close implements raft.SnapshotSink. When it returns, the snapshot is durable, and older ones are
// removed. It returns an error if there is a newer snapshot by now. A second call does nothing.
func (s *sink) Close() error {
	if s.done {
		return nil
	}
	if err := s.finish(); err != nil {
		return errors.Join(fmt.Errorf("write a snapshot: %w", err), s.Cancel())
	}
	s.done = true
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	name := s.meta.ID + extension
	newest, err := s.store.newest()
	if err == nil && newest > name {
		err = fmt.Errorf("there is a newer snapshot, %s", newest)
	}
	if err == nil {
		err = s.store.publish(s.path, name)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write a snapshot: %w", err), s.store.giveBack(s.path))
	}
	if err := atomicfile.SyncDir(s.store.dir); err != nil {
		return fmt.Errorf("write a snapshot: %w", err)
	}
	if newest != name {
		s.store.recycle(newest)
	}
	if err := s.store.remove(func(other string) bool { return other < name }); err != nil {
		return fmt.Errorf("remove old snapshots: %w", err)
	}
	return nil
}

func (s *sink) finish() error {
	header, err := encodeHeader(&s.meta)
	if err != nil {
		return err
	}
	if err := s.out.Flush(); err != nil {
		return err
	}
	if _, err := s.file.WriteAt(header, 0); err != nil {
		return err
	}
	if err := s.file.Sync(); err != nil {
		return err
	}
	return s.file.Close()
}

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	if s.done {
		return nil
	}
	s.done = true
	_ = s.file.Close() // may be closed already
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	return s.store.giveBack(s.path)
}
