package raftlog

import (
	"bytes"
	"encoding/binary"

	"github.com/hashicorp/raft"
)

// A renewal differs from the one before it in a few bytes: two times and a revision. So its record only has the
// difference from an earlier entry of the same journal, its base, which is stored in full. The data of such a record is
// the distance to the base, followed by steps: the length of new bytes, these bytes, the number of bytes to skip in the
// base, and the number to copy from it. All numbers are uvarints.
const (
	// minCopy is the shortest copy that is worth its step.
	minCopy = 4
	// maxSkip is how far ahead in the base a copy is looked for.
	maxSkip = 32
	// maxRenewal limits the entries that are compared, in bytes, and maxBases the bases that a journal remembers.
	maxRenewal = 16 << 10
	maxBases   = 2048
)

// appendDelta appends the steps that turn base into data.
func appendDelta(delta, base, data []byte) []byte {
	for len(data) > 0 {
		fresh, skip := findCopy(base, data)
		delta = append(binary.AppendUvarint(delta, uint64(fresh)), data[:fresh]...)
		base, data = base[skip:], data[fresh:]
		n := 0
		for n < len(base) && n < len(data) && base[n] == data[n] {
			n++
		}
		delta = binary.AppendUvarint(binary.AppendUvarint(delta, uint64(skip)), uint64(n))
		base, data = base[n:], data[n:]
	}
	return delta
}

// findCopy returns the first positions at which data and base are alike, or the end of data.
func findCopy(base, data []byte) (inData, inBase int) {
	for i := 0; i+minCopy <= len(data); i++ {
		// A field that has changed mostly keeps its length.
		if i < len(base) && bytes.HasPrefix(base[i:], data[i:i+minCopy]) {
			return i, i
		}
		from := min(max(i-maxSkip, 0), len(base))
		if at := bytes.Index(base[from:min(i+maxSkip, len(base))], data[i:i+minCopy]); at >= 0 {
			return i, from + at
		}
	}
	return len(data), 0
}

// applyDelta returns the data that the steps of appendDelta describe.
func applyDelta(delta, base []byte) ([]byte, error) {
	data := make([]byte, 0, len(base)+len(delta))
	// cut removes as many bytes from a slice as the next number says, and returns them.
	cut := func(from *[]byte) ([]byte, bool) {
		n, size := binary.Uvarint(delta)
		if delta = delta[max(size, 0):]; size <= 0 || n > uint64(len(*from)) {
			return nil, false
		}
		part := (*from)[:n]
		*from = (*from)[n:]
		return part, true
	}
	for len(delta) > 0 {
		fresh, hasFresh := cut(&delta)
		_, skipped := cut(&base)
		copied, hasCopied := cut(&base)
		if !hasFresh || !skipped || !hasCopied {
			return nil, errBadRecord
		}
		data = append(append(data, fresh...), copied...)
	}
	return data, nil
}

// shorten returns a renewal of keys as it is stored: as a difference if that saves half of it. Otherwise, it becomes the
// base of the next ones. An entry in bases is only a hint, so it does no harm if the log is truncated.
func (j *journal) shorten(log *raft.Log, keys uint32) *raft.Log {
	if j.version < deltaVersion || len(log.Data) > maxRenewal {
		return log
	}
	var base raft.Log
	if index := j.bases[keys]; j.has(index) {
		if _, err := j.read(index, &base); err == nil && base.Type&isDelta == 0 {
			short := *log
			short.Type |= isDelta
			if short.Data = appendDelta(binary.AppendUvarint(nil, log.Index-index), base.Data, log.Data); len(short.Data) <= len(log.Data)/2 {
				return &short
			}
		}
	}
	if j.bases == nil || len(j.bases) == maxBases {
		j.bases = map[uint32]uint64{}
	}
	j.bases[keys] = log.Index
	return log
}

// expand reverses shorten.
func (j *journal) expand(log *raft.Log) (err error) {
	distance, n := binary.Uvarint(log.Data)
	if n <= 0 || !j.has(log.Index-distance) {
		return errBadRecord
	}
	var base raft.Log
	if _, err := j.read(log.Index-distance, &base); err != nil {
		return err
	}
	log.Type &^= isDelta
	log.Data, err = applyDelta(log.Data[n:], base.Data)
	return err
}
