// Package intake has what the commands share that bring applications with their data into a running Skiff: filling
// claims on this box, the report, and waiting for the applications (docs/internals/adr/0086-imports.md).
//
//	claim, err := box.Fill(ctx, claim, func(dir string) error { return copyInto(dir) })
package intake

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"k8s.io/client-go/kubernetes"

	"skiff/internal/chans"
)

// Box is the box on which the command runs, as root. It gets the volumes.
type Box struct {
	// Client is an administrator's.
	Client kubernetes.Interface
	// Node is the name of its node.
	Node, DataDir string
	// Timeout limits each wait for something other than data.
	Timeout time.Duration
	// Out gets the progress.
	Out io.Writer
}

// Say prints a line of progress.
func (b Box) Say(format string, args ...any) { fmt.Fprintln(b.Out, line(format, args...)) }

// Pending is the error of a check that may pass later.
type Pending string

// Error implements error.
func (p Pending) Error() string { return string(p) }

// Pendingf formats a Pending error. It keeps the text of errors among the arguments, but not their type.
func Pendingf(format string, args ...any) error { return Pending(fmt.Sprintf(format, args...)) }

// Await repeats check while it returns a Pending error, for at most b.Timeout.
func (b Box) Await(ctx context.Context, check func() error) error {
	deadline := time.Now().Add(b.Timeout)
	for pause := 50 * time.Millisecond; ; pause = min(pause*3/2, time.Second) {
		err := check()
		if _, pending := errors.AsType[Pending](err); !pending {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("gave up after %v: %v", b.Timeout, err)
		}
		if !chans.Sleep(ctx, pause) {
			return context.Cause(ctx)
		}
	}
}

// Phase says how far a move has got.
type Phase string

// The phases. A move that has not begun has none.
const (
	// Copying means that the source may be stopped, and nothing runs here.
	Copying Phase = "copying"
	// Starting means that applications may have written to the volumes here.
	Starting Phase = "starting"
	Moved    Phase = "moved"
	// Abandoning undoes Copying, and Undoing the later phases.
	Abandoning Phase = "abandoning"
	Undoing    Phase = "undoing"
)

// Back returns the phase that undoes p.
func (p Phase) Back() Phase {
	if p == Copying || p == Abandoning {
		return Abandoning
	}
	return Undoing
}
