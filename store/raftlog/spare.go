package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"skiff/store/prealloc"
)

// ensureSpare makes sure that the next spare journal has at least size bytes.
func (l *Log) ensureSpare(size int64) error {
	if len(l.spares) > 0 && l.spares[0].size >= size {
		return nil
	}
	j, err := l.createJournal(max(size, l.opts.JournalSize))
	if err == nil {
		l.spares = slices.Insert(l.spares, 0, j)
	}
	return err
}

// createJournal creates an empty journal.
func (l *Log) createJournal(size int64) (*journal, error) {
	all, path := slices.Concat(l.journals, l.spares), ""
	for n := 0; path == "" || slices.ContainsFunc(all, func(j *journal) bool { return j.path == path }); n++ {
		path = filepath.Join(l.opts.Dir, fmt.Sprint(journalPrefix, n))
	}
	j, err := l.openJournal(path, size)
	if err != nil {
		return nil, err
	}
	if err := l.reset(j); err != nil {
		return nil, errors.Join(err, j.file.Close())
	}
	return j, nil
}

// wantsSpare reports whether an empty journal is worth keeping. There may be one more than Reserve creates, so that
// a log of constant size needs no new files.
func (l *Log) wantsSpare(j *journal) bool {
	return len(l.spares) <= l.opts.Spares && j.size == l.opts.JournalSize && !j.retired
}

// recycle makes a journal whose entries are no longer needed a spare one, or removes it.
func (l *Log) recycle(j *journal) error {
	if !l.wantsSpare(j) {
		return l.remove(j)
	}
	if err := l.reset(j); err != nil {
		return err
	}
	l.spares = append(l.spares, j)
	return nil
}

// Reserve creates spare journals until there are Options.Spares of them. If the disk is full, its error wraps
// syscall.ENOSPC or syscall.EDQUOT.
func (l *Log) Reserve() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	for len(l.spares) < l.opts.Spares {
		if err := prealloc.Check(l.opts.Dir, l.opts.JournalSize); err != nil {
			return err
		}
		j, err := l.createJournal(l.opts.JournalSize)
		if err != nil {
			return err
		}
		l.spares = append(l.spares, j)
	}
	return nil
}

// Probe returns an error unless the disk has room for one more journal.
func (l *Log) Probe() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := cmp.Or(l.usable(), prealloc.Check(l.opts.Dir, l.opts.JournalSize)); err != nil {
		return err
	}
	j, err := l.createJournal(l.opts.JournalSize)
	if err != nil {
		return err
	}
	return l.remove(j)
}

// RoomAfter returns how many bytes the journals have left after an entry of this size, less than 0 if it does not fit.
func (l *Log) RoomAfter(size int64) int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.usable() != nil {
		return -1
	}
	room := -size
	for _, j := range l.spares {
		room += j.size - headerSize
	}
	if a := l.active(); !a.retired && a.size-a.end > size {
		return room + a.size - a.end
	}
	if size >= l.opts.JournalSize-headerSize {
		return -1
	}
	return room
}

// Tail describes the last journal: the number of its entries, and how full it is, from 0 to 1. older reports whether
// there are journals before it, which a snapshot would free.
func (l *Log) Tail() (entries int, used float64, older bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	a := l.active()
	return len(a.records), float64(a.end) / float64(a.size), len(l.journals) > 1
}
