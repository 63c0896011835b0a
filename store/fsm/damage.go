package fsm

import (
	"fmt"
	"os"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"skiff/store/packed"
)

// bbolt panics on a damaged page. The state file can be rebuilt from other servers, or from the log
// and the last snapshot. So the file is marked as damaged, and the process exits, because the
// reader of the page cannot continue.

// checkPages ends the process after a panic of bbolt; it must be deferred. If calling is true, the
// panic comes from a callback of the reader, and is passed on, unless that could not unpack a value.
func (b *backend) checkPages(calling *bool) {
	r := recover()
	switch {
	case r == nil:
	case calling != nil && *calling && r != packed.ErrDamaged, b.damaged == nil: //nolint:errorlint // a panic's value
		panic(r)
	default:
		b.damaged(r)
	}
}

// damagedPage marks the state file as damaged, and ends the process.
func (f *FSM) damagedPage(cause any) {
	f.mark.Clean, f.mark.Boot = false, ""
	err := f.writeMark()
	// The panic is in a separate goroutine, where nothing recovers it.
	go panic(fmt.Sprintf("the state file %s is damaged (%v); the next start rebuilds it from the raft log, unless this failed: %v", f.statePath(), cause, err))
	select {}
}

// recoverOpen turns a panic about a damaged page while opening the file into an error.
func recoverOpen(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("%w: %v", berrors.ErrInvalid, r)
	}
}

// isTruncated reports whether a state file lacks pages. Reading one would end the process with SIGBUS, at each start.
func isTruncated(path string) (truncated bool) {
	file, err := os.Stat(path)
	if err != nil {
		return false
	}
	if file.Size() < int64(4*os.Getpagesize()) { // the size of an empty database
		return true
	}
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return false // openBackend reports it
	}
	defer db.Close()
	_ = db.View(func(tx *bbolt.Tx) error { // only fails if it is closed
		truncated = tx.Size() > file.Size()
		return nil
	})
	return truncated
}
