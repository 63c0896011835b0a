package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/hashicorp/raft"
)

// headerSize is the size of a journal's first block: magic (4), version (4), generation (8), size
// of the journal (8), crc32c of these (4).
const (
	headerSize   = 4096
	headerFields = 28
)

const (
	journalMagic   = "SKFJ"
	journalVersion = 4
	// committedVersion is the first version whose records have a commit index, and deltaVersion the first one whose
	// records can be differences.
	committedVersion = 3
	deltaVersion     = 4
)

// recordPosition is the position of a record in the journal.
type recordPosition struct {
	offset int64
	// chain is the checksum of the previous record.
	chain uint32
}

// journal is a file with entries of consecutive indexes. It is not safe for concurrent use.
type journal struct {
	path string
	file File
	size int64
	// version is the version in the header.
	version uint32

	// generation orders the journals, and distinguishes uses of the same file. It is 0 while the
	// file has no header.
	generation uint64
	first      uint64 // index of places[0]
	records    []recordPosition
	end        int64 // where the next record goes
	chain      uint32
	synced     int64 // everything before is durable
	buf        []byte
	// buffer has the last records, if it is not nil.
	buffer *buffer
	// bases has the index of the entry that the next renewal of the same keys is compared with.
	bases map[uint32]uint64
	// retired is set if the file must not be reused, see Log.StopRecycling.
	retired bool
}

// openJournal reads the journal in file. A new journal has the given size, and must be reset before
// use.
func openJournal(path string, file File, size int64) (*journal, error) {
	j := &journal{path: path, file: file, size: size}
	header := make([]byte, headerFields)
	if _, err := file.ReadAt(header, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read the raft journal: %w", err)
	}
	if string(header) == string(make([]byte, len(header))) {
		// This is a new file, or its very first header was not synced, so nothing was acknowledged.
		j.clear(0)
		return j, nil
	}
	if !validHeader(header) {
		return nil, fmt.Errorf("the header of the raft journal %s is damaged: run `skiff rejoin server` if the cluster has other servers, or else `skiff backup restore`", path)
	}
	j.version = binary.LittleEndian.Uint32(header[4:])
	if j.version > journalVersion {
		return nil, fmt.Errorf("the raft journal has format version %d, this skiff supports up to %d: use the newer version that wrote it", j.version, journalVersion)
	}
	j.size = int64(binary.LittleEndian.Uint64(header[16:]))
	j.clear(binary.LittleEndian.Uint64(header[8:]))
	return j, j.scan()
}

func validHeader(h []byte) bool {
	return string(h[:4]) == journalMagic && crc32.Checksum(h[:headerFields-4], castagnoli) == binary.LittleEndian.Uint32(h[headerFields-4:])
}

func (j *journal) clear(generation uint64) {
	j.generation = generation
	j.first, j.records, j.bases = 0, nil, nil
	j.end, j.synced = headerSize, headerSize
	j.chain = uint32(generation) ^ uint32(generation>>32)
}

// reset durably removes all entries.
func (j *journal) reset(generation uint64) error {
	if err := j.drain(); err != nil {
		return fmt.Errorf("reset the raft journal: %w", err)
	}
	h := append([]byte(journalMagic), 0, 0, 0, 0)
	binary.LittleEndian.PutUint32(h[4:], journalVersion)
	h = binary.LittleEndian.AppendUint64(h, generation)
	h = binary.LittleEndian.AppendUint64(h, uint64(j.size))
	h = binary.LittleEndian.AppendUint32(h, crc32.Checksum(h, castagnoli))
	if _, err := j.file.WriteAt(h, 0); err != nil {
		return fmt.Errorf("reset the raft journal: %w", err)
	}
	if err := j.file.Sync(); err != nil {
		return fmt.Errorf("reset the raft journal: %w", err)
	}
	j.version = journalVersion
	j.clear(generation)
	return nil
}

// scan finds the records of this generation. Everything after the first invalid record was never
// synced, and so never acknowledged as durable.
func (j *journal) scan() error {
	const window = 256 << 10
	buf := make([]byte, 0, window)
	var read int64 = headerSize
	for {
		payload, next, ok := parseRecord(buf, j.chain)
		if ok && j.adopt(payload, next) {
			buf = buf[recordHeader+len(payload):]
			continue
		}
		// This is either the end, or the window contains only part of a record.
		if read >= j.size || (len(buf) >= recordHeader && !j.partial(buf)) {
			j.synced = headerSize
			return nil
		}
		grown := make([]byte, len(buf), len(buf)+window)
		copy(grown, buf)
		n, err := j.file.ReadAt(grown[len(buf):cap(grown)], read)
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("read the raft journal: %w", err)
		}
		if n == 0 {
			return nil
		}
		read += int64(n)
		buf = grown[:len(buf)+n]
	}
}

// partial reports whether buf may be the start of a longer record.
func (j *journal) partial(buf []byte) bool {
	n := int64(binary.LittleEndian.Uint32(buf))
	return n > int64(len(buf)-recordHeader) && j.end+recordHeader+n <= j.size
}

func (j *journal) adopt(payload []byte, next uint32) bool {
	index, n := binary.Uvarint(payload)
	if n <= 0 || (len(j.records) > 0 && index != j.last()+1) {
		return false
	}
	if len(j.records) == 0 {
		j.first = index
	}
	j.records = append(j.records, recordPosition{offset: j.end, chain: j.chain})
	j.end += int64(recordHeader + len(payload))
	j.chain = next
	return true
}

func (j *journal) empty() bool { return len(j.records) == 0 }

// last returns the index of the last entry, 0 if there is none.
func (j *journal) last() uint64 {
	if j.empty() {
		return 0
	}
	return j.first + uint64(len(j.records)) - 1
}

func (j *journal) has(index uint64) bool {
	return !j.empty() && index >= j.first && index <= j.last()
}

// encode returns the records of logs, to be appended to the journal.
func (j *journal) encode(logs []*raft.Log, committed uint64) (buf []byte, places []recordPosition, chain uint32) {
	buf, chain = j.buf[:0], j.chain
	if j.version < committedVersion {
		committed = 0
	}
	places = make([]recordPosition, len(logs))
	for i, log := range logs {
		places[i] = recordPosition{offset: j.end + int64(len(buf)), chain: chain}
		buf, chain = appendRecord(buf, chain, log, committed)
	}
	if cap(buf) <= 256<<10 {
		j.buf = buf
	}
	return buf, places, chain
}

// fullError reports that records do not fit into the journal.
type fullError struct {
	// size is the size of a journal for only these records.
	size int64
}

func (*fullError) Error() string { return "raft journal is full" }

// append writes logs, whose indexes follow the last one. committed is the index of the last entry
// before them that is known to be committed, 0 for none. If b is not nil, the records may go there.
func (j *journal) append(logs []*raft.Log, committed uint64, b *buffer) error {
	buf, places, chain := j.encode(logs, committed)
	if j.end+int64(len(buf)) > j.size {
		return &fullError{headerSize + int64(len(buf))}
	}
	if b != nil && b.add(buf) {
		j.buffer = b
	} else if err := j.drain(); err != nil {
		return err
	} else if _, err := j.file.WriteAt(buf, j.end); err != nil {
		return err
	}
	if j.empty() {
		j.first = logs[0].Index
	}
	j.records = append(j.records, places...)
	j.end += int64(len(buf))
	j.chain = chain
	return nil
}

func (j *journal) sync() error {
	if j.synced == j.end {
		return nil
	}
	if err := j.drain(); err != nil {
		return err
	}
	if err := j.file.Sync(); err != nil {
		return err
	}
	j.synced = j.end
	return nil
}

// truncate durably removes the entries from index on, which must not be the first.
func (j *journal) truncate(index uint64) error {
	if !j.has(index) {
		return nil
	}
	if err := j.drain(); err != nil {
		return fmt.Errorf("truncate the raft journal: %w", err)
	}
	at := index - j.first
	p := j.records[at]
	if _, err := j.file.WriteAt(make([]byte, recordHeader), p.offset); err != nil {
		return fmt.Errorf("truncate the raft journal: %w", err)
	}
	if err := j.file.Sync(); err != nil {
		return fmt.Errorf("truncate the raft journal: %w", err)
	}
	j.records = j.records[:at]
	j.end, j.chain, j.synced = p.offset, p.chain, p.offset
	return nil
}

// get reads an entry, and returns the commit index that was known when the entry was written.
func (j *journal) get(index uint64, log *raft.Log) (committed uint64, err error) {
	if committed, err = j.read(index, log); err == nil && log.Type&isDelta != 0 {
		err = j.expand(log)
	}
	if err != nil {
		return 0, fmt.Errorf("read entry %d of the raft journal: %w", index, err)
	}
	return committed, nil
}

// read is like get, but returns the entry as it is stored.
func (j *journal) read(index uint64, log *raft.Log) (committed uint64, err error) {
	at := index - j.first
	end := j.end
	if at+1 < uint64(len(j.records)) {
		end = j.records[at+1].offset
	}
	p := j.records[at]
	buf := make([]byte, end-p.offset)
	if err := j.readAt(buf, p.offset); err != nil {
		return 0, err
	}
	payload, _, ok := parseRecord(buf, p.chain)
	if !ok {
		return 0, errBadRecord
	}
	return decodePayload(payload, log)
}
