package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/bbolt"

	"skiff/store"
	"skiff/store/mvcc"
	"skiff/store/packed"
	"skiff/store/prealloc"
)

var (
	bucketItems = []byte("items")
	bucketMeta  = []byte("meta")

	keyApplied  = []byte("applied")
	keyRevision = []byte("revision")
	keyFormat   = []byte("format")
	keyLogged   = []byte("logged")
	// The latest configuration of raft, and the index of its entry.
	keyServers      = []byte("servers")
	keyServersIndex = []byte("serversIndex")
)

// position is the position in the log that a state has reached.
type position struct {
	applied  uint64
	revision int64
	// logBytes is the size of the log since the last snapshot.
	logBytes uint64
	// servers is raft's encoded configuration, nil if unknown.
	servers      []byte
	serversIndex uint64
}

// backend is an mvcc.Backend with three layers: a table of recent changes in memory, where a nil
// value marks a deleted key, a table that is being flushed, and a bbolt file.
type backend struct {
	// mu guards the following fields. Only the flusher replaces db, and reads it without mu.
	mu     sync.Mutex
	db     *bbolt.DB
	active *mvcc.Table
	frozen *mvcc.Table
	// bytes is the size of the active table.
	bytes int
	// flushes counts the finished flushes. A transaction from before the last flush lacks what has
	// left the frozen table since.
	flushes uint64

	// tx is the transaction for Current within one batch; only the applier uses it.
	tx        *bbolt.Tx
	txFlushes uint64

	// damaged is called with bbolt's panic about a damaged page. It does not return.
	damaged func(cause any)
}

// openBackend opens the state file at path, and creates it if it does not exist.
func openBackend(path string) (_ *backend, _ position, err error) {
	defer recoverOpen(&err)
	db, err := openFile(path)
	if err != nil {
		return nil, position{}, err
	}
	b := &backend{db: db, active: mvcc.NewTable()}
	pos, err := b.init(path)
	if err != nil {
		return nil, position{}, errors.Join(err, db.Close())
	}
	return b, pos, nil
}

func openFile(path string) (*bbolt.DB, error) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{
		Timeout:         time.Second,
		NoSync:          true,
		NoGrowSync:      true,
		FreelistType:    bbolt.FreelistMapType,
		InitialMmapSize: mmapSize,
		NoStatistics:    true,
		OpenFile:        prealloc.OpenFile,
	})
	if err != nil {
		return nil, fmt.Errorf("open the state file %s: %w", path, err)
	}
	return db, nil
}

func (b *backend) init(path string) (position, error) {
	pos, err := readPosition(b.db, path)
	if err != nil || pos.applied > 0 {
		return pos, err
	}
	return pos, b.db.Update(func(tx *bbolt.Tx) error {
		if _, err := tx.CreateBucketIfNotExists(bucketItems); err != nil {
			return err
		}
		return putPosition(tx, pos)
	})
}

// readPosition returns the zero position for a new file.
func readPosition(db *bbolt.DB, path string) (position, error) {
	var pos position
	err := db.View(func(tx *bbolt.Tx) error {
		meta := tx.Bucket(bucketMeta)
		if meta == nil {
			return nil
		}
		if v := binary.BigEndian.Uint64(meta.Get(keyFormat)); v > fileVersion {
			return fmt.Errorf("the state file %s has format version %d, this skiff supports up to %d: use the newer version that wrote it", path, v, fileVersion)
		}
		pos.applied = binary.BigEndian.Uint64(meta.Get(keyApplied))
		pos.revision = int64(binary.BigEndian.Uint64(meta.Get(keyRevision)))
		pos.logBytes = binary.BigEndian.Uint64(meta.Get(keyLogged))
		pos.servers = append(pos.servers, meta.Get(keyServers)...)
		pos.serversIndex = binary.BigEndian.Uint64(meta.Get(keyServersIndex))
		return nil
	})
	return pos, err
}

func putPosition(tx *bbolt.Tx, pos position) error {
	meta, err := tx.CreateBucketIfNotExists(bucketMeta)
	if err != nil {
		return err
	}
	for _, kv := range []struct {
		key   []byte
		value uint64
	}{
		{keyFormat, fileVersion}, {keyApplied, pos.applied}, {keyRevision, uint64(pos.revision)},
		{keyLogged, pos.logBytes}, {keyServersIndex, pos.serversIndex},
	} {
		if err := meta.Put(kv.key, binary.BigEndian.AppendUint64(nil, kv.value)); err != nil {
			return err
		}
	}
	return meta.Put(keyServers, pos.servers)
}

// memory returns the item of key if a table in memory has it, and the number of finished flushes otherwise.
// An item without a value was deleted.
func (b *backend) memory(key string) (item store.Item, decided bool, flushes uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if item, ok := b.active.Get(key); ok {
		return item, true, 0
	}
	if b.frozen != nil {
		if item, ok := b.frozen.Get(key); ok {
			return item, true, 0
		}
	}
	return store.Item{}, false, b.flushes
}

// Current implements mvcc.Backend.
func (b *backend) Current(key string) (store.Item, bool, error) {
	item, decided, flushes := b.memory(key)
	if decided {
		if item.Value == nil {
			return store.Item{}, false, nil
		}
		return item, true, nil
	}
	if b.tx == nil || b.txFlushes != flushes {
		b.EndBatch()
		if err := b.beginBatch(); err != nil {
			return store.Item{}, false, err
		}
	}
	defer b.checkPages(nil)
	item, ok := readItem(b.tx, key)
	return item, ok, nil
}

// beginBatch opens the transaction that Current reads from.
func (b *backend) beginBatch() (err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.txFlushes = b.flushes
	b.tx, err = b.db.Begin(false)
	return err
}

// EndBatch implements mvcc.Backend.
func (b *backend) EndBatch() {
	if b.tx != nil {
		_ = b.tx.Rollback() // a read transaction only fails if it is closed
		b.tx = nil
	}
}

// Put implements mvcc.Backend.
func (b *backend) Put(item store.Item) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.active.Put(item)
	b.bytes += len(item.Key) + len(item.Value) + 64
}

// Delete implements mvcc.Backend.
func (b *backend) Delete(key string) { b.Put(store.Item{Key: key}) }

// View implements mvcc.Backend.
func (b *backend) View() (mvcc.View, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	tx, err := b.db.Begin(false)
	if err != nil {
		return nil, store.ErrClosed
	}
	v := &view{backend: b, tx: tx, layers: []*mvcc.Table{b.active.Frozen()}}
	if b.frozen != nil {
		v.layers = append(v.layers, b.frozen)
	}
	return v, nil
}

// freeze makes the active table the one to flush, and starts a new one. It returns false if the
// previous table is still being flushed.
func (b *backend) freeze() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.frozen != nil || b.active.Len() == 0 {
		return b.frozen == nil
	}
	b.frozen, b.active, b.bytes = b.active, mvcc.NewTable(), 0
	return true
}

// flush writes the frozen table, which ends at pos, to the file.
func (b *backend) flush(pos position) error {
	defer b.checkPages(nil)
	b.mu.Lock()
	frozen := b.frozen
	b.mu.Unlock()
	err := b.db.Update(func(tx *bbolt.Tx) error {
		if frozen != nil {
			if err := writeItems(tx.Bucket(bucketItems), frozen); err != nil {
				return err
			}
		}
		return putPosition(tx, pos)
	})
	if err != nil {
		return fmt.Errorf("write the state file %s: %w", b.db.Path(), err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.frozen = nil
	b.flushes++
	return nil
}

func writeItems(bucket *bbolt.Bucket, table *mvcc.Table) error {
	var err error
	table.Items("", "", func(item *store.Item) bool {
		if item.Value == nil {
			err = bucket.Delete([]byte(item.Key))
		} else {
			err = bucket.Put([]byte(item.Key), encodeItem(item))
		}
		return err == nil
	})
	return err
}

// pending returns the size of the active table.
func (b *backend) pending() (items, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.active.Len(), b.bytes
}

// close closes the file after its readers have finished.
func (b *backend) close() error {
	b.EndBatch()
	return b.db.Close()
}

// packedFlag is set in the revision of an item in the file whose value is a packed.Value.
const packedFlag = 1 << 63

// An item in the file is its revision (8 bytes, big endian), then its value.
func encodeItem(item *store.Item) []byte {
	buf, ok := packed.Append(make([]byte, 8, 8+len(item.Value)+packed.Slack), item.Value)
	if ok {
		binary.BigEndian.PutUint64(buf, uint64(item.Revision)|packedFlag)
		return buf
	}
	binary.BigEndian.PutUint64(buf, uint64(item.Revision))
	return append(buf, item.Value...)
}

func borrowItem(key, raw []byte) mvcc.Borrowed {
	head := binary.BigEndian.Uint64(raw)
	return mvcc.Borrowed{Key: key, Stored: raw[8:], Packed: head&packedFlag != 0, Revision: int64(head &^ packedFlag)}
}

func readItem(tx *bbolt.Tx, key string) (store.Item, bool) {
	raw := tx.Bucket(bucketItems).Get([]byte(key))
	if raw == nil {
		return store.Item{}, false
	}
	b := borrowItem(nil, raw)
	return store.Item{Key: key, Value: b.AppendValue(make([]byte, 0, b.Len())), Revision: b.Revision}, true
}
