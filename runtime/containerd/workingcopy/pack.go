package workingcopy

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/klauspost/compress/s2"
	"go.etcd.io/bbolt"
)

// packedName is that of a bucket of the database on disk, and of its only value: a checksum, and the compressed diff that
// has not been applied. Working copies do not have it, so the next diff that is applied deletes it.
var packedName = []byte("workingcopy.packed")

// maxPacked limits that value, because each save writes it again.
const maxPacked = 24 << 10

// pack stores a diff, or applies it if it is too large.
func pack(tx *bbolt.Tx, diff []byte) error {
	packed := s2.EncodeBetter(nil, diff)
	if len(packed) > maxPacked {
		return apply(tx, diff)
	}
	b, err := tx.CreateBucketIfNotExists(packedName)
	if err != nil {
		return err
	}
	return b.Put(packedName, append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(packed)), packed...))
}

// unpack applies what pack has stored. If that is damaged, the database keeps the earlier state.
func unpack(db *bbolt.DB) error {
	return db.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket(packedName)
		if b == nil {
			return nil
		}
		var diff []byte
		if v := b.Get(packedName); len(v) > crc32.Size && binary.BigEndian.Uint32(v) == crc32.ChecksumIEEE(v[crc32.Size:]) {
			diff, _ = s2.Decode(nil, v[crc32.Size:]) // it is what was encoded
		}
		if err := tx.DeleteBucket(packedName); err != nil {
			return err
		}
		return apply(tx, diff)
	})
}
