package install

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// step is a change of the box.
type step struct {
	// name says what the step does, for the user; "" for a step that is not worth a line.
	name string
	// do makes the change, and undo takes back as much of it as was made. undo is nil if there is
	// nothing to take back.
	do, undo func(context.Context) error
}

// finalError is an error after which the steps must not be undone.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// undoTimeout is the time for undoing all steps. Most of it is for stopping a server or an agent,
// which may take 10 s.
const undoTimeout = time.Minute

// run makes all steps. If one fails, or ctx ends, it undoes those that it has made.
func run(ctx context.Context, steps []step, show Progress) error {
	for i, s := range steps {
		done := begin(show, s.name)
		err := ctx.Err()
		if err == nil {
			err = s.do(ctx)
		}
		done(err)
		if err == nil {
			continue
		}
		if errors.As(err, new(finalError)) {
			return err
		}
		if ctx.Err() != nil {
			err = errors.New("interrupted")
		}
		return errors.Join(err, undo(ctx, steps[:i+1], show))
	}
	return nil
}

// undo takes back steps in reverse. It goes on after an error, and after ctx has ended.
func undo(ctx context.Context, steps []step, show Progress) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	done := show.Begin("undo the changes")
	var errs []error
	for _, step := range slices.Backward(steps) {
		if step.undo != nil {
			errs = append(errs, step.undo(ctx))
		}
	}
	err := errors.Join(errs...)
	if err != nil {
		err = fmt.Errorf("cannot undo everything: %w", err)
	}
	done(err)
	return err
}

func begin(show Progress, name string) func(error) {
	if name == "" {
		return func(error) {}
	}
	return show.Begin(name)
}

// Progress shows the user what happens.
type Progress interface {
	// Begin shows that a step begins. The result is called when it has ended.
	Begin(name string) (end func(error))
	// Update shows how far the current step has got.
	Update(text string)
	// Note shows something that the user should know.
	Note(text string)
}
