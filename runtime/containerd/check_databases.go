package containerd

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"skiff/runtime/containerd/workingcopy"
)

// findDamage reads containerd's databases, and returns what is wrong with the content of one. containerd would panic. Other
// errors are left to it, because they are no reason to give a database up.
func (l Layout) findDamage(snapshotter string) error {
	_, err := os.Stat(l.imageList())
	used := err == nil
	layers := filepath.Join(filepath.Dir(l.snapshotsDB(snapshotter)), "snapshots")
	if some, err := readDir(layers, 1); used && len(some) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) {
		return fmt.Errorf("%s is missing or empty", layers)
	}
	for path, freelist := range map[string]bool{l.metadataDB(): false, l.snapshotsDB(snapshotter): true} {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
			if used {
				return fmt.Errorf("%s is missing or empty", path)
			}
			continue
		}
		if err := damageOf(path, freelist); err != nil {
			return err
		}
		if working := l.workingCopy(path); workingcopy.IsComplete(working) {
			if err := damageOf(working, freelist); err != nil {
				return err
			}
		}
	}
	return nil
}

func damageOf(path string, freelist bool) error {
	err := readDatabase(path, false)
	if err == nil && freelist {
		err = readDatabase(path, true)
	}
	if _, ofSystem := errors.AsType[syscall.Errno](err); err == nil || ofSystem || errors.Is(err, bolterrors.ErrTimeout) {
		return nil
	}
	return fmt.Errorf("%s: %w", path, err)
}

// readDatabase visits all keys. bbolt's own check panics in a goroutine of its own.
func readDatabase(path string, freelist bool) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, PreLoadFreelist: freelist, Timeout: time.Second})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error { return readBucket(tx.Cursor().Bucket()) })
}

func readBucket(b *bbolt.Bucket) error {
	var last []byte
	return b.ForEach(func(key, _ []byte) error {
		if bytes.Compare(last, key) >= 0 {
			return errors.New("its keys are out of order")
		}
		last = key
		if inner := b.Bucket(key); inner != nil {
			return readBucket(inner)
		}
		return nil
	})
}
