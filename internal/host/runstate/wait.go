package runstate

import (
	"context"
	"fmt"
	"os"
	"time"

	"skiff/internal/chans"
	"skiff/internal/files/dirwatch"
)

// lookAgain is how often Wait looks for a process that has disappeared, which changes no file.
const lookAgain = 250 * time.Millisecond

// Wait returns the first state that is accepted, or an error when ctx ends. accept gets nil as long
// as no process has run since the box has booted. It is called after every change, and in between.
func Wait(ctx context.Context, dir string, accept func(*State) bool) (*State, error) {
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return nil, err
	}
	watch, err := dirwatch.New(dir, dirwatch.Written)
	if err != nil {
		return nil, err
	}
	changes := make(chan struct{}, 1)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			if _, err := watch.Next(); err != nil {
				return // the ticker goes on
			}
			chans.Notify(changes)
		}
	}()
	defer func() { _ = watch.Close(); <-ended }()
	tick := time.NewTicker(lookAgain)
	defer tick.Stop()
	for {
		s, err := Read(dir)
		if err != nil {
			return nil, err
		}
		if accept(s) {
			return s, nil
		}
		select {
		case <-ctx.Done():
			return s, fmt.Errorf("wait for skiff: %w", context.Cause(ctx))
		case <-changes:
		case <-tick.C:
		}
	}
}
