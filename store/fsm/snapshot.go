package fsm

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/s2"
	"go.etcd.io/bbolt"

	"skiff/store"
	"skiff/store/mvcc"
)

// A snapshot is an s2 stream of: magic and version (4, 1), the cluster, the revision; for each item
// 1, key, revision, value; then 0 and the number of items. All numbers are uvarints, and strings
// are preceded by their length.
const snapshotMagic = "SKFS"

var errBadSnapshot = errors.New("damaged snapshot")

// Snapshot implements raft.FSM.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	v, revision, err := f.state.View()
	if err != nil {
		return nil, fmt.Errorf("take a snapshot: %w", err)
	}
	f.logBytes = 0
	f.flusher.waitBeforeRewrite()
	// If the state file is at least as new as the snapshot, a start need not restore the snapshot.
	f.beginFlush()
	return &snapshot{view: v, cluster: f.cfg.Cluster, revision: revision, before: f.cfg.BeforeSnapshot, measure: f.state.Measure}, nil
}

// Restore implements raft.FSM. It does not know the snapshot's index, so the state file counts as
// empty until the next flush. A start before that restores the snapshot again.
func (f *FSM) Restore(rc io.ReadCloser) error {
	defer rc.Close() //nolint:errcheck // read to its end
	r, err := newReader(rc)
	if err != nil {
		return fmt.Errorf("restore a snapshot: %w", err)
	}
	if r.cluster != f.cfg.Cluster {
		return fmt.Errorf("restore a snapshot: it belongs to cluster %s, not to %s", r.cluster, f.cfg.Cluster)
	}
	if err := f.replaceState(r); err != nil {
		return fmt.Errorf("restore a snapshot: %w", err)
	}
	return nil
}

// Load restores the snapshot that meta describes. It must not be called after raft was started.
func (f *FSM) Load(rc io.ReadCloser, meta *raft.SnapshotMeta) error {
	if err := f.Restore(rc); err != nil {
		return err
	}
	f.applied.Store(meta.Index)
	f.servers, f.serversIndex = raft.EncodeConfiguration(meta.Configuration), meta.ConfigurationIndex
	return nil
}

// snapshot is a raft.FSMSnapshot.
type snapshot struct {
	view     mvcc.View
	cluster  string
	revision int64
	before   func() error
	// measure finds the size of the state. That reads all of it, which is cheap just after a snapshot has.
	measure func() error
}

// Persist implements raft.FSMSnapshot.
func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	// The snapshot is synced, so the log before it must be synced first.
	if err := s.before(); err != nil {
		return err
	}
	if err := s.write(sink); err != nil {
		return errors.Join(fmt.Errorf("write a snapshot: %w", err), sink.Cancel())
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (s *snapshot) Release() {
	s.view.Close()  // first: bbolt can deadlock if one goroutine has two views
	_ = s.measure() // without it, more space is reserved
}

func (s *snapshot) write(w io.Writer) error {
	out := newWriter(w)
	buf := encodeHead(s.cluster, s.revision)
	_, err := out.Write(buf)
	n := uint64(0)
	s.view.Ascend("", "", func(b mvcc.Borrowed) bool {
		if err != nil {
			return false
		}
		n++
		buf = append(buf[:0], 1)
		if b.Item != nil {
			buf = appendString(buf, []byte(b.Item.Key))
			buf = binary.AppendUvarint(buf, uint64(b.Item.Revision))
		} else {
			buf = appendString(buf, b.Key)
			buf = binary.AppendUvarint(buf, uint64(b.Revision))
		}
		buf = b.AppendValue(binary.AppendUvarint(buf, uint64(b.Len())))
		_, err = out.Write(buf)
		return true
	})
	if err != nil {
		return err
	}
	if _, err := out.Write(binary.AppendUvarint([]byte{0}, n)); err != nil {
		return err
	}
	return out.Close()
}

func appendString(buf, s []byte) []byte {
	return append(binary.AppendUvarint(buf, uint64(len(s))), s...)
}

// reader reads a snapshot.
type reader struct {
	in       *bufio.Reader
	cluster  string
	revision int64
}

func newReader(r io.Reader) (*reader, error) {
	s := &reader{in: bufio.NewReader(s2.NewReader(r))}
	head := make([]byte, len(snapshotMagic)+1)
	if _, err := io.ReadFull(s.in, head); err != nil || string(head[:len(snapshotMagic)]) != snapshotMagic {
		return nil, errBadSnapshot
	}
	if v := int(head[len(snapshotMagic)]); v > formatVersion {
		return nil, fmt.Errorf("the snapshot has format version %d, this skiff supports up to %d: use the newer version that wrote it", v, formatVersion)
	}
	cluster, err := s.bytes()
	if err != nil {
		return nil, err
	}
	revision, err := binary.ReadUvarint(s.in)
	if err != nil {
		return nil, errBadSnapshot
	}
	s.cluster, s.revision = string(cluster), int64(revision)
	return s, nil
}

const (
	// maxString limits the length of a string, which may be damaged.
	maxString = 1 << 30
	// Strings longer than largeString are read in pieces, so that a damaged length does not
	// allocate that much memory.
	largeString = 64 << 10
)

func (r *reader) bytes() ([]byte, error) {
	n, err := binary.ReadUvarint(r.in)
	if err != nil || n > maxString {
		return nil, errBadSnapshot
	}
	if n > largeString {
		var buf bytes.Buffer
		if _, err := io.CopyN(&buf, r.in, int64(n)); err != nil {
			return nil, errBadSnapshot
		}
		return buf.Bytes(), nil
	}
	buf := make([]byte, n)
	if _, err := io.ReadFull(r.in, buf); err != nil {
		return nil, errBadSnapshot
	}
	return buf, nil
}

// next returns the next item; ok is false at the end.
func (r *reader) next(count uint64) (item store.Item, ok bool, err error) {
	tag, err := r.in.ReadByte()
	if err != nil || tag > 1 {
		return item, false, errBadSnapshot
	}
	if tag == 0 {
		if n, err := binary.ReadUvarint(r.in); err != nil || n != count {
			return item, false, errBadSnapshot
		}
		return item, false, nil
	}
	key, err := r.bytes()
	if err != nil {
		return item, false, err
	}
	revision, err := binary.ReadUvarint(r.in)
	if err != nil || revision > math.MaxInt64 {
		return item, false, errBadSnapshot
	}
	value, err := r.bytes()
	return store.Item{Key: string(key), Value: value, Revision: int64(revision)}, err == nil, err
}

// load writes all items to db in transactions of limited size.
func (r *reader) load(db *bbolt.DB) error {
	const perTx = 1 << 20
	count, done := uint64(0), false
	for !done {
		err := db.Update(func(tx *bbolt.Tx) error {
			bucket := tx.Bucket(bucketItems)
			bucket.FillPercent = 0.9 // the keys come in order
			for bytes := 0; bytes < perTx; {
				item, ok, err := r.next(count)
				if err != nil {
					return err
				}
				if !ok {
					done = true
					return nil
				}
				count++
				bytes += len(item.Key) + len(item.Value)
				if err := bucket.Put([]byte(item.Key), encodeItem(&item)); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
