package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"

	"skiff/store"
	"skiff/store/mvcc"
)

// Summary describes a state that WriteState has written.
type Summary struct {
	// Cluster is the identity of the state's cluster.
	Cluster string
	// Revision is the revision of the last change.
	Revision int64
	// Keys is the number of keys, Bytes the size of their values.
	Keys, Bytes int64
}

// WriteState writes the state in the format of snapshots, and returns its revision. The state may
// change during the call.
func WriteState(w io.Writer, state *mvcc.State, cluster string) (int64, error) {
	v, revision, err := state.View()
	if err != nil {
		return 0, fmt.Errorf("write the state: %w", err)
	}
	defer v.Close()
	s := snapshot{view: v, cluster: cluster, revision: revision}
	if err := s.write(w); err != nil {
		return 0, fmt.Errorf("write the state: %w", err)
	}
	return revision, nil
}

// ReadState reads a written state to its end and returns its summary, or an error if any part is
// damaged.
func ReadState(r io.Reader) (Summary, error) {
	return ScanState(r, func(store.Item) error { return nil })
}

// ScanState is like ReadState, and calls each with the items in the order of their keys.
func ScanState(r io.Reader, each func(store.Item) error) (Summary, error) {
	s, err := newReader(r)
	if err != nil {
		return Summary{}, fmt.Errorf("read the state: %w", err)
	}
	sum := Summary{Cluster: s.cluster, Revision: s.revision}
	for {
		item, ok, err := s.next(uint64(sum.Keys))
		if err == nil && ok && item.Revision > s.revision {
			err = fmt.Errorf("%w: %s has a later revision than the state", errBadSnapshot, item.Key)
		}
		if err != nil {
			return sum, fmt.Errorf("read the state: %w", err)
		}
		if !ok {
			return sum, nil
		}
		if err := each(item); err != nil {
			return sum, err
		}
		sum.Keys++
		sum.Bytes += int64(len(item.Value))
	}
}

// AdoptState copies a written state, assigns it to another cluster, and advances its revision.
func AdoptState(w io.Writer, r io.Reader, cluster string, advance int64) error {
	s, err := newReader(r)
	if err != nil {
		return fmt.Errorf("adopt a state: %w", err)
	}
	out := newWriter(w)
	_, err = out.Write(encodeHead(cluster, s.revision+advance))
	if err == nil {
		_, err = io.Copy(out, s.in)
	}
	if err := errors.Join(err, out.Close()); err != nil {
		return fmt.Errorf("adopt a state: %w", err)
	}
	return nil
}

// newWriter compresses one small block at a time, because memory use matters more than the
// compression ratio.
func newWriter(w io.Writer) *s2.Writer {
	return s2.NewWriter(w, s2.WriterConcurrency(1), s2.WriterBlockSize(64<<10))
}

// encodeHead returns the header of a written state.
func encodeHead(cluster string, revision int64) []byte {
	buf := append([]byte(snapshotMagic), formatVersion)
	buf = appendString(buf, []byte(cluster))
	return binary.AppendUvarint(buf, uint64(revision))
}
