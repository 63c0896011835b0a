package raftlog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"
)

// A record of the journal is: length of the payload (4), chained crc32c (4), payload. The checksum
// of a record covers the checksum of the previous record; for the first record, that is derived
// from the journal's generation. So records from an earlier use of the file are never valid
// successors. The payload is: index, term, time of the append in nanoseconds (uvarints), type (1),
// length of the data (uvarint), data, extensions. If the type has the flag hasCommitted, it is
// followed by the distance to the last entry that was known to be committed (uvarint). If it has the flag
// isDelta, the data is a difference, see delta.go.
const (
	recordHeader = 8
	hasCommitted = 0x80
	isDelta      = 0x40
)

var errBadRecord = errors.New("damaged record in the raft journal")

// appendRecord appends the record of log. If committed is 0, the commit index is not recorded.
func appendRecord(buf []byte, chain uint32, log *raft.Log, committed uint64) ([]byte, uint32) {
	start := len(buf)
	buf = append(buf, make([]byte, recordHeader)...)
	buf = binary.AppendUvarint(buf, log.Index)
	buf = binary.AppendUvarint(buf, log.Term)
	buf = binary.AppendUvarint(buf, uint64(unixNano(log.AppendedAt)))
	if committed == 0 {
		buf = append(buf, byte(log.Type))
	} else {
		buf = binary.AppendUvarint(append(buf, byte(log.Type)|hasCommitted), log.Index-committed)
	}
	buf = binary.AppendUvarint(buf, uint64(len(log.Data)))
	buf = append(buf, log.Data...)
	buf = append(buf, log.Extensions...)
	payload := buf[start+recordHeader:]
	chain = checksum(chain, payload)
	binary.LittleEndian.PutUint32(buf[start:], uint32(len(payload)))
	binary.LittleEndian.PutUint32(buf[start+4:], chain)
	return buf, chain
}

func unixNano(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func checksum(chain uint32, payload []byte) uint32 {
	var prefix [8]byte
	binary.LittleEndian.PutUint32(prefix[:], chain)
	binary.LittleEndian.PutUint32(prefix[4:], uint32(len(payload)))
	return crc32.Update(crc32.Checksum(prefix[:], castagnoli), castagnoli, payload)
}

// decodePayload sets log, with a copy of the data, and returns the commit index in the record, 0
// for none.
func decodePayload(payload []byte, log *raft.Log) (committed uint64, err error) {
	var fields [3]uint64
	for i := range fields {
		v, n := binary.Uvarint(payload)
		if n <= 0 {
			return 0, errBadRecord
		}
		fields[i], payload = v, payload[n:]
	}
	if len(payload) == 0 {
		return 0, errBadRecord
	}
	kind, payload := payload[0], payload[1:]
	if kind&hasCommitted != 0 {
		behind, n := binary.Uvarint(payload)
		if n <= 0 || behind > fields[0] {
			return 0, errBadRecord
		}
		committed, payload = fields[0]-behind, payload[n:]
	}
	size, n := binary.Uvarint(payload)
	if n <= 0 || size > uint64(len(payload)-n) {
		return 0, errBadRecord
	}
	rest := append([]byte(nil), payload[n:]...)
	*log = raft.Log{Index: fields[0], Term: fields[1], Type: raft.LogType(kind &^ hasCommitted), Data: rest[:size:size]}
	if ext := rest[size:]; len(ext) > 0 {
		log.Extensions = ext
	}
	if fields[2] != 0 {
		log.AppendedAt = time.Unix(0, int64(fields[2]))
	}
	return committed, nil
}

// parseRecord returns the payload of the record at the start of buf, and the record's checksum. It
// returns false if there is no complete, valid record.
func parseRecord(buf []byte, chain uint32) (payload []byte, next uint32, ok bool) {
	if len(buf) < recordHeader {
		return nil, 0, false
	}
	n := binary.LittleEndian.Uint32(buf)
	if n == 0 || uint64(n) > uint64(len(buf)-recordHeader) {
		return nil, 0, false
	}
	payload = buf[recordHeader : recordHeader+n]
	next = checksum(chain, payload)
	return payload, next, next == binary.LittleEndian.Uint32(buf[4:])
}
