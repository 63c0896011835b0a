package fileset

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"

	"skiff/store"
)

const (
	// chunkSize is well below the limits of the embedded store and of etcd.
	chunkSize    = 512 << 10
	chunksPrefix = Prefix + "chunks/"
	// uploadsPrefix is followed by the name of a server. The value is its upload.
	uploadsPrefix = Prefix + "uploads/"
)

// ErrChanged means that the content is not that of the version any more.
var ErrChanged = errors.New("the file changed while it was being read")

// upload names the chunks that a server is writing, so that they can be deleted if it is interrupted.
type upload struct {
	Blob string `json:"blob"`
	Size int64  `json:"size"`
}

func chunkKey(blob string, offset int64) string {
	return chunksPrefix + blob + "/" + strconv.FormatInt(offset/chunkSize, 10)
}

func deleteChunks(blob string, size int64) (ops []store.Op) {
	for offset := int64(0); offset < size; offset += chunkSize {
		ops = append(ops, store.Op{Key: chunkKey(blob, offset), Expect: store.AnyRevision})
	}
	return ops
}

// Put makes v.Server's copy the cluster's version. Readers see the old version until all of the new one is
// stored. A server must not call it concurrently, and must call Abort after an error or a restart.
func (s Set) Put(ctx context.Context, f *File, v Version, content io.Reader) error {
	blob, hash, last := rand.Text(), sha256.New(), deleteChunks(f.Blob, f.Size)
	if v.Size > chunkSize {
		value, _ := json.Marshal(upload{blob, v.Size}) // a text and a number always marshal
		revisions, err := s.Store.Txn(ctx, store.Op{Key: uploadsPrefix + v.Server, Value: value})
		if err != nil {
			return fmt.Errorf("store %s: %w", f.Name, err)
		}
		last = append(last, store.Op{Key: uploadsPrefix + v.Server, Expect: revisions[0]})
	}
	for offset := int64(0); offset < v.Size; offset += chunkSize {
		op := store.Op{Key: chunkKey(blob, offset), Value: make([]byte, min(chunkSize, v.Size-offset))}
		if _, err := io.ReadFull(io.TeeReader(content, hash), op.Value); err != nil {
			return fmt.Errorf("store %s: %w: %w", f.Name, ErrChanged, err)
		}
		if offset+chunkSize >= v.Size {
			last = append(last, op)
		} else if _, err := s.Store.Txn(ctx, op); err != nil {
			return fmt.Errorf("store %s: %w", f.Name, err)
		}
	}
	if hex.EncodeToString(hash.Sum(nil)) != v.Digest() {
		return fmt.Errorf("store %s: %w", f.Name, ErrChanged)
	}
	next := f.withCopy(v.Server, v.Sum)
	next.replace(v, blob)
	return s.commit(ctx, f, next, last...)
}

// Abort deletes the chunks of a server's unfinished Put, if there is one.
func (s Set) Abort(ctx context.Context, server string) error {
	item, _, err := s.Store.Get(ctx, uploadsPrefix+server, store.ReadOptions{})
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	var u upload
	if err == nil {
		err = json.Unmarshal(item.Value, &u)
	}
	if err == nil {
		// The condition fails if the last transaction of Put has taken effect after all.
		_, err = s.Store.Txn(ctx, append(deleteChunks(u.Blob, u.Size), store.Op{Key: item.Key, Expect: item.Revision})...)
	}
	return err
}

// Copy writes a file's content to w. The error is ErrChanged if it has been replaced since f was read.
func (s Set) Copy(ctx context.Context, w io.Writer, f *File) error {
	for offset := int64(0); offset < f.Size; offset += chunkSize {
		item, _, err := s.Store.Get(ctx, chunkKey(f.Blob, offset), store.ReadOptions{})
		if errors.Is(err, store.ErrNotFound) {
			err = ErrChanged
		}
		if err == nil {
			_, err = w.Write(item.Value)
		}
		if err != nil {
			return fmt.Errorf("read the stored file %s: %w", f.Name, err)
		}
	}
	return nil
}
