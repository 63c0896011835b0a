package store

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

var (
	// ErrNotFound means that the key does not exist at the requested revision.
	ErrNotFound = errors.New("key not found")
	// ErrCompacted means that the requested revision is no longer kept.
	ErrCompacted = errors.New("revision has been compacted")
	// ErrFutureRevision means that the store has not reached the revision.
	ErrFutureRevision = errors.New("revision is in the future")
	// ErrUnavailable means that there is no leader or no quorum. Nothing was changed.
	ErrUnavailable = errors.New("store has no leader")
	// ErrUnknownOutcome means that leadership was lost, or the deadline passed, while a change was
	// being committed. The change may or may not take effect.
	ErrUnknownOutcome = errors.New("outcome of the change is unknown")
	// ErrNoSpace means that the disk is full; nothing was changed.
	ErrNoSpace = errors.New("no space left on the store's disk")
	// ErrTooLarge means that the change exceeds the store's size limit.
	ErrTooLarge = errors.New("change is too large")
	// ErrClosed means that the store or watcher was closed.
	ErrClosed = errors.New("store is closed")
)

// QuorumError reports that too few servers can be reached to make changes. Nothing was changed. It
// wraps ErrUnavailable.
type QuorumError struct {
	// Reachable is how many of the cluster's Servers can be reached, including this one.
	Reachable, Servers int
	// LeftBehind reports whether other servers are known to have gone on without this one.
	LeftBehind bool
}

func (e *QuorumError) Error() string {
	text := fmt.Sprintf("no leader: %d of %d servers can be reached", e.Reachable, e.Servers)
	if e.Majority() {
		return text
	}
	if e.LeftBehind {
		return text + ", and others have continued without this one: " + RejoinAdvice("")
	}
	return text + "; start the others or, if they are lost for good, restart the remaining one with `skiff server --recover`"
}

// Majority reports whether enough servers can be reached. Then there will be a leader soon.
func (e *QuorumError) Majority() bool { return 2*e.Reachable > e.Servers }

// Unwrap returns ErrUnavailable.
func (e *QuorumError) Unwrap() error { return ErrUnavailable }

// SupersededError reports that a recovery or restore has split the cluster, and that this server's
// half has given way to the other one. Nothing was changed. It wraps ErrUnavailable.
type SupersededError struct {
	// By names the other half, and Servers are the addresses of its servers, host:port.
	By      string
	Servers []string
}

func (e *SupersededError) Error() string {
	return "this server refuses writes: " + e.Cause() + "; " + e.Advice()
}

// Cause says what has happened.
func (e *SupersededError) Cause() string {
	return "after a recovery or restore, another half of the cluster is running at " + strings.Join(e.Servers, ", ")
}

// Advice says how to continue with either half.
func (e *SupersededError) Advice() string {
	address := ""
	if len(e.Servers) > 0 {
		address = e.Servers[0]
	}
	return fmt.Sprintf("%s; to continue with this server's state instead, stop it and run `skiff server --recover --instead-of %s`", RejoinAdvice(address), e.By)
}

// Unwrap returns ErrUnavailable.
func (e *SupersededError) Unwrap() error { return ErrUnavailable }

// RejoinAdvice says how a server joins the cluster at address, host:port, again. The address may be
// "" if it is not known.
func RejoinAdvice(address string) string {
	return fmt.Sprintf("run `skiff rejoin server --server https://%s --token TOKEN` here, with a token from `skiff token create --role server` there, which keeps volumes and running pods", cmp.Or(address, "HOST:6443"))
}

// ConflictError reports that the expected revision of an operation did not match.
type ConflictError struct {
	// Op is the index of the operation in its transaction.
	Op int
	// Current is the current item; its Revision is 0 if the key does not exist.
	Current Item
}

func (e *ConflictError) Error() string {
	if e.Current.Revision == 0 {
		return fmt.Sprintf("operation %d: key %q does not exist", e.Op, e.Current.Key)
	}
	return fmt.Sprintf("operation %d: key %q is at revision %d", e.Op, e.Current.Key, e.Current.Revision)
}
