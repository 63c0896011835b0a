package raftlog

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"skiff/store"
)

const (
	// MaxBuffered is how long a renewal stays in the buffer at most. The kernel takes another 35 s to write it. It is a
	// little more than the five minutes between the rows of the server's history, which take the buffer along.
	MaxBuffered = store.MaxVolatileAge - 45*time.Second
	// bufferIDSize is the length of the ID at the start of the buffer's file.
	bufferIDSize = 26
)

// buffer has the last records of the active journal, if they are renewals. Each write to a file on the disk makes the
// file system commit its own journal within seconds, which costs a hundred times as much as the record. So these
// records wait in a file in memory, where they survive a crash of the process.
type buffer struct {
	file *os.File
	// id is random, and stays the same as long as the file exists.
	id string
	// size is the size of the records in bytes.
	size int64
}

// openBuffer opens the file at path, or creates it. It returns the records that the last process has left in it.
func openBuffer(path string) (b *buffer, records []byte, err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, nil, err
	}
	content, err := io.ReadAll(f)
	if err == nil && len(content) < bufferIDSize {
		content = []byte(rand.Text()[:bufferIDSize])
		_, err = f.WriteAt(content, 0)
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return &buffer{file: f, id: string(content[:bufferIDSize])}, content[bufferIDSize:], nil
}

// add appends records, and reports whether there was room for them.
func (b *buffer) add(records []byte) bool {
	if _, err := b.file.WriteAt(records, bufferIDSize+b.size); err != nil {
		return false
	}
	b.size += int64(len(records))
	return true
}

// clear removes the records.
func (b *buffer) clear() error {
	b.size = 0
	return b.file.Truncate(bufferIDSize)
}

// openBuffer appends the records in the buffer that continue the log. Their checksums tell which these are: the last
// process may have been killed after it had copied some, and the buffer may be that of another log.
func (l *Log) openBuffer() error {
	b, records, err := openBuffer(l.opts.Buffer)
	if err != nil {
		return nil // renewals go straight to the journal, and BufferID says that some may be lost
	}
	l.buffer = b
	for a := l.active(); len(records) >= recordHeader; {
		size := min(recordHeader+int64(binary.LittleEndian.Uint32(records)), int64(len(records)))
		if payload, chain, ok := parseRecord(records, a.chain); ok && a.end+size <= a.size {
			if _, err := a.file.WriteAt(records[:size], a.end); err != nil {
				return fmt.Errorf("copy %s to the raft journal: %w", l.opts.Buffer, err)
			}
			a.adopt(payload, chain)
		}
		records = records[size:]
	}
	return b.clear()
}

// BufferID identifies the file of Options.Buffer, "" if there is none. If it differs from that of the last process,
// and that did not close the log, volatile entries may have been lost, as in a power cut.
func (l *Log) BufferID() string {
	if l.buffer == nil {
		return ""
	}
	return l.buffer.id
}

// drainLater makes sure that the first record of the buffer reaches the journal within MaxBuffered.
func (l *Log) drainLater() {
	if l.drainTimer != nil {
		l.drainTimer.Reset(MaxBuffered)
		return
	}
	l.drainTimer = time.AfterFunc(MaxBuffered, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.usable() != nil {
			return
		}
		if err := l.active().drain(); err != nil {
			_ = l.fail(err) // the next append returns it
		}
	})
}

// buffered returns how many bytes at the end of the journal are only in its buffer.
func (j *journal) buffered() int64 {
	if j.buffer == nil {
		return 0
	}
	return j.buffer.size
}

// drain moves the records in the buffer to the journal's file.
func (j *journal) drain() error {
	if j.buffered() == 0 {
		return nil
	}
	records, at := make([]byte, j.buffered()), j.end-j.buffered()
	if err := j.readAt(records, at); err != nil {
		return err
	}
	if _, err := j.file.WriteAt(records, at); err != nil {
		return err
	}
	b := j.buffer
	j.buffer = nil
	return b.clear()
}

// readAt reads whole records, which are either in the file or in the buffer.
func (j *journal) readAt(records []byte, offset int64) (err error) {
	if start := j.end - j.buffered(); offset >= start {
		_, err = j.buffer.file.ReadAt(records, bufferIDSize+offset-start)
	} else {
		_, err = j.file.ReadAt(records, offset)
	}
	return err
}
