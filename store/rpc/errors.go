package rpc

import (
	"errors"
	"fmt"

	"skiff/store"
)

// The kinds of responses: success, or an error with its text as the body.
const (
	succeeded = iota
	failed
	// goAway, with the number 0, rejects all requests that have no response yet, and all later
	// ones. They were not processed.
	goAway
	// firstSentinel+i is an error that wraps known[i].
	firstSentinel = 16
)

// ErrNotLeader means that the other server does not lead. It has not processed the request.
var ErrNotLeader = errors.New("this server is not the leader")

// ErrClusterMismatch means that the other server belongs to another cluster. It has not processed
// the request.
var ErrClusterMismatch = errors.New("the server belongs to another cluster")

// ErrRefused means that the other server does not make the change in the state that the cluster is
// in. A retry does not help.
var ErrRefused = errors.New("the change was refused")

// Refusedf returns an error that wraps ErrRefused without repeating its text.
func Refusedf(format string, args ...any) error {
	return &remoteError{fmt.Sprintf(format, args...), ErrRefused}
}

// sentinels are the errors that callers can detect with errors.Is. Their order is part of the
// protocol, so new ones must be appended.
var sentinels = []error{
	ErrNotLeader, store.ErrUnavailable, store.ErrUnknownOutcome, store.ErrNoSpace, store.ErrTooLarge, store.ErrClosed,
	ErrClusterMismatch, ErrRefused,
}

// remoteError is an error of another server, or for one.
type remoteError struct {
	text     string
	sentinel error
}

func (e *remoteError) Error() string { return e.text }
func (e *remoteError) Unwrap() error { return e.sentinel }

func responseFrame(number uint64, body []byte, err error) frame {
	if err == nil {
		return frame{number, succeeded, body}
	}
	kind := byte(failed)
	for i, k := range sentinels {
		if errors.Is(err, k) {
			kind = byte(firstSentinel + i)
			break
		}
	}
	return frame{number, kind, []byte(err.Error())}
}

func responseError(f frame) error {
	switch i := int(f.kind) - firstSentinel; {
	case f.kind == succeeded:
		return nil
	case i >= 0 && i < len(sentinels):
		return &remoteError{string(f.body), sentinels[i]}
	case f.kind == failed:
		return errors.New(string(f.body))
	default:
		return fmt.Errorf("%w: unknown response %d from the server: upgrade this skiff", store.ErrUnknownOutcome, f.kind)
	}
}
