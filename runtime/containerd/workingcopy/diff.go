package workingcopy

import (
	"bytes"
	"encoding/binary"
	"errors"

	"go.etcd.io/bbolt"
)

// A diff turns one database into another. It only has what differs, so that bbolt writes few pages. Each of its steps is
// one of these bytes, a key and a value, the latter two with their lengths as uvarints.
const (
	stepPut      = 'p'
	stepDelete   = 'd' // a value or a bucket, if it exists
	stepSequence = 's'
	stepEnter    = 'e' // a bucket, which is created if necessary
	stepLeave    = 'l'
)

var errDamaged = errors.New("the diff is damaged")

func appendStep(diff []byte, step byte, key, value []byte) []byte {
	diff = append(binary.AppendUvarint(append(diff, step), uint64(len(key))), key...)
	return append(binary.AppendUvarint(diff, uint64(len(value))), value...)
}

// diffOf returns the diff that makes old equal to db, and the ID of the state of db that it has read.
func diffOf(old, db *bbolt.DB) (diff []byte, id int, err error) {
	err = old.View(func(before *bbolt.Tx) error {
		return db.View(func(now *bbolt.Tx) error {
			diff, id = appendDiff(nil, before.Cursor().Bucket(), now.Cursor().Bucket()), now.ID()
			return nil
		})
	})
	return diff, id, err
}

// appendDiff appends the steps that make old equal to b. old is nil for a new bucket.
func appendDiff(diff []byte, old, b *bbolt.Bucket) []byte {
	var olds *bbolt.Cursor
	var oldKey, oldValue []byte
	var oldSequence uint64
	if old != nil {
		olds, oldSequence = old.Cursor(), old.Sequence()
		oldKey, oldValue = olds.First()
	}
	if b.Sequence() != oldSequence {
		diff = appendStep(diff, stepSequence, nil, binary.BigEndian.AppendUint64(nil, b.Sequence()))
	}
	c := b.Cursor()
	for key, value := c.First(); key != nil || oldKey != nil; {
		switch order := bytes.Compare(oldKey, key); {
		case oldKey == nil || key != nil && order > 0:
			diff = appendEntry(diff, key, value, nil, innerBucket(b, key, value))
			key, value = c.Next()
		case key == nil || order < 0 || (oldValue == nil) != (value == nil): // a value may have become a bucket
			diff = appendStep(diff, stepDelete, oldKey, nil)
			oldKey, oldValue = olds.Next()
		default:
			if value == nil || !bytes.Equal(oldValue, value) {
				diff = appendEntry(diff, key, value, innerBucket(old, key, oldValue), innerBucket(b, key, value))
			}
			key, value = c.Next()
			oldKey, oldValue = olds.Next()
		}
	}
	return diff
}

// appendEntry appends the steps for a bucket, or for the value if there is none.
func appendEntry(diff, key, value []byte, old, b *bbolt.Bucket) []byte {
	if b == nil {
		return appendStep(diff, stepPut, key, value)
	}
	entered := appendStep(diff, stepEnter, key, nil)
	changed := appendDiff(entered, old, b)
	if old != nil && len(changed) == len(entered) {
		return changed[:len(diff)]
	}
	return appendStep(changed, stepLeave, nil, nil)
}

// innerBucket returns the bucket at a key whose value a cursor has returned, nil if it is none.
func innerBucket(b *bbolt.Bucket, key, value []byte) *bbolt.Bucket {
	if value != nil {
		return nil
	}
	return b.Bucket(key)
}

// apply takes the steps of a diff, which must not change until the transaction has ended.
func apply(tx *bbolt.Tx, diff []byte) (err error) {
	field := func() (f []byte) {
		n, size := binary.Uvarint(diff)
		if size <= 0 || n > uint64(len(diff)-size) {
			err = errDamaged
			return nil
		}
		f, diff = diff[size:][:n], diff[size:][n:]
		return f
	}
	for path := []*bbolt.Bucket{tx.Cursor().Bucket()}; len(diff) > 0 && err == nil; {
		b, step := path[len(path)-1], diff[0]
		diff = diff[1:]
		switch key, value := field(), field(); {
		case err != nil:
		case step == stepPut:
			err = b.Put(key, value)
		case step == stepDelete && b.Bucket(key) != nil:
			err = b.DeleteBucket(key)
		case step == stepDelete:
			err = b.Delete(key)
		case step == stepSequence && len(value) == 8:
			err = b.SetSequence(binary.BigEndian.Uint64(value))
		case step == stepEnter:
			b, err = b.CreateBucketIfNotExists(key)
			path = append(path, b)
		case step == stepLeave && len(path) > 1:
			path = path[:len(path)-1]
		default:
			err = errDamaged
		}
	}
	return err
}
