package upgrade

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"skiff/internal/release"
)

// Protocol is the ALPN name of connections between servers. Agents are reached through their tunnels.
//
// A connection carries one Request and its answer, each a line of JSON. An archive follows the request
// for Prepare, and the answer to Fetch.
const Protocol = "skiff-upgrade/1"

// Verb says what a member is asked to do. Repeating a request is harmless.
type Verb string

const (
	// Get only returns the State.
	Get Verb = "get"
	// Prepare verifies an archive, and puts its executable next to the running one.
	Prepare Verb = "prepare"
	// Start stops the member, and tries the prepared executable.
	Start Verb = "start"
	// Accept replaces the old executable with the one that is being tried.
	Accept Verb = "accept"
	// Finish restarts a member whose executable was accepted, to end the process that has watched it.
	Finish Verb = "finish"
	// Fetch returns an archive that a server has.
	Fetch Verb = "fetch"
	// Clean removes a prepared executable, and archives up to the request's version if it has one.
	Clean Verb = "clean"
)

// Request is a request of the leader.
type Request struct {
	Verb Verb `json:"verb"`
	// Archive has the version to upgrade to, and for Fetch the architecture.
	Archive release.Archive `json:"archive,omitzero"`
	// Attempt is reported with a failure, so that the leader can tell it from earlier ones.
	Attempt string `json:"attempt,omitempty"`
	// Timeout is the time from the start of the new executable within which it must be accepted.
	Timeout time.Duration `json:"timeout,omitempty"`
	// Size is the size of the archive that follows, in bytes.
	Size int64 `json:"size,omitempty"`
}

// Phase is how far the upgrade of a member has got, "" if there is none.
type Phase string

// The phases; the package's diagram shows their order. A process that stops after Start or Finish is
// Restarting.
const (
	Prepared   Phase = "Prepared"
	Restarting Phase = "Restarting"
	Trying     Phase = "Trying"
	Accepted   Phase = "Accepted"
	Failed     Phase = "Failed"
)

// State describes a member.
type State struct {
	// Version and Arch describe the executable that answers.
	Version string `json:"version"`
	Arch    string `json:"arch"`
	// Ready is set if the process has started completely, and is healthy.
	Ready bool  `json:"ready,omitempty"`
	Phase Phase `json:"phase,omitempty"`
	// Target is the version that is Prepared, or has Failed.
	Target string `json:"target,omitempty"`
	// Failure says why the Attempt has Failed.
	Attempt string `json:"attempt,omitempty"`
	Failure string `json:"failure,omitempty"`
	// Obstacle says why the executable cannot be replaced and what to do, "" if it can.
	Obstacle string `json:"obstacle,omitempty"`
}

type answer struct {
	State State  `json:"state"`
	Error string `json:"error,omitempty"`
}

const (
	// maxLine limits requests and answers, in bytes.
	maxLine = 8 << 10
	// maxSilence is how long a connection may go without progress. Flushing an executable to an SD card can
	// take minutes.
	maxSilence = 5 * time.Minute
)

// Call sends a request, followed by an archive for Prepare, and returns the member's state after it. It
// closes conn.
func Call(ctx context.Context, conn net.Conn, r Request, archive io.Reader) (State, error) {
	s := newSession(ctx, conn)
	defer s.Close()
	return s.call(r, archive)
}

// Open returns an archive of the server at the other end of conn. Closing it closes conn, as does an error.
func Open(ctx context.Context, conn net.Conn, a release.Archive) (io.ReadCloser, error) {
	s := newSession(ctx, conn)
	if _, err := s.call(Request{Verb: Fetch, Archive: a}, nil); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// session is one end of a connection, which ends with a context.
type session struct {
	*bufio.Reader
	conn net.Conn
	stop func() bool
}

func newSession(ctx context.Context, conn net.Conn) *session {
	conn = progressConn{conn}
	return &session{bufio.NewReaderSize(conn, maxLine), conn, context.AfterFunc(ctx, func() { _ = conn.Close() })}
}

// Close implements io.Closer.
func (s *session) Close() error {
	s.stop()
	return s.conn.Close()
}

func (s *session) call(r Request, archive io.Reader) (State, error) {
	err := s.send(r)
	if err == nil && archive != nil {
		_, err = io.CopyN(s.conn, archive, r.Size)
	}
	var a answer
	if err == nil {
		err = s.receive(&a)
	}
	if err == nil && a.Error != "" {
		err = errors.New(a.Error)
	}
	return a.State, err
}

func (s *session) send(message any) error { return json.NewEncoder(s.conn).Encode(message) }

func (s *session) receive(message any) error {
	line, err := s.ReadSlice('\n')
	if err != nil {
		return fmt.Errorf("the connection was lost: %w", err)
	}
	return json.Unmarshal(line, message)
}

// progressConn fails after maxSilence. A transfer over a slow line may take any time.
type progressConn struct{ net.Conn }

// Read implements net.Conn.
func (c progressConn) Read(p []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(maxSilence)) // if it is closed, Read says so
	return c.Conn.Read(p)
}

// Write implements net.Conn.
func (c progressConn) Write(p []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(maxSilence)) // if it is closed, Write says so
	return c.Conn.Write(p)
}
