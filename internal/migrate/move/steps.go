package move

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"skiff/internal/protocol/volumeapi"
)

// Box does the parts of a migration that need more than files. Its methods are listed in the order of the steps, each
// with what undoes it. Those that undo must work however far the other one has got, and can be repeated.
type Box interface {
	// Install makes Skiff a service that starts when the box boots. Uninstall also empties its data directory, except for volumes.
	Install(context.Context) error
	Uninstall(context.Context) error
	// Copy takes files and images along.
	Copy(context.Context) error
	// Freeze keeps k3s from making, binding and deleting pods.
	Freeze(context.Context) error
	Thaw(context.Context) error
	// DisableK3s keeps k3s from starting when the box boots. StartK3s takes that back, and starts it.
	DisableK3s(context.Context) error
	StartK3s(context.Context) error
	// Read reads the cluster for the last time, adds the Moves to the journal, and pauses k3s.
	Read(context.Context) error
	// Pause takes its place on a further box, whose Moves are known from the beginning.
	Pause(context.Context) error
	ContinueK3s(context.Context) error
	// Seed gives Skiff what Read has read.
	Seed(context.Context) error
	// StopK3s returns when k3s and all its containers have ended.
	StopK3s(context.Context) error
	// EndK3s ends a k3s that is still paused, but not its containers. Its kubelet would take the volumes that StopK3s has
	// unmounted for mounted, and start the containers on empty directories.
	EndK3s(context.Context) error
	// Clear removes the mounts, links and packet rules of k3s.
	Clear(context.Context) error
	// Volumes lists Skiff's volumes, including those in the trash. Forget makes the one at a path none of them.
	Volumes() ([]volumeapi.Volume, error)
	Forget(path string) error
	// StartSkiff returns when Skiff is ready, and StopSkiff when all its containers have ended.
	StartSkiff(context.Context) error
	StopSkiff(context.Context) error
	// Verify returns when the applications are ready.
	Verify(context.Context) error
}

// Progress shows the user what happens.
type Progress interface {
	// Begin shows that a step begins. The result is called when it has ended.
	Begin(name string) (end func(error))
	// Note shows something that the user should know.
	Note(text string)
}

// Migration is the move of one box. Whoever calls its methods must have the Lock.
type Migration struct {
	Journal *Journal
	Box     Box
	Show    Progress
}

// StepStart is the first step that lets Skiff run. Writing it to the journal commits the migration.
const StepStart = "start"

// action is what a step does, or what undoes that. title is for the user, "" if it is not worth a line.
type action struct {
	title string
	run   func(context.Context) error
}

type step struct {
	name     string
	do, undo action
}

// steps returns the steps in their order. The applications are down from "stop" on. No step before the commit is ever
// repeated, because an interrupted migration is undone.
func (m *Migration) steps() []step {
	b := m.Box
	all := []step{
		{"install", action{"install skiff", b.Install}, action{"remove skiff's service and state", b.Uninstall}},
		{"copy", action{"copy files and images", b.Copy}, action{"", m.removeCopies}},
		{"freeze", action{"freeze k3s", b.Freeze}, action{"wait for k3s", b.Thaw}},
		{"retire", action{"disable k3s", m.retire}, action{"start k3s", m.reinstate}},
		{"read", action{"read the cluster", b.Read}, action{"", b.ContinueK3s}},
		{"seed", action{"fill skiff's store", b.Seed}, action{}},
		{"stop", action{"stop k3s and its containers", b.StopK3s}, action{"", b.EndK3s}},
		{"clear", action{"remove k3s's mounts and network", b.Clear}, action{}},
		{"volumes", action{"move the volumes", m.moveOut}, action{"move the volumes back", m.moveBack}},
		{StepStart, action{"start skiff", b.StartSkiff}, action{"stop skiff and its containers", b.StopSkiff}},
		{"verify", action{"wait for the applications", b.Verify}, action{}},
	}
	if m.Journal.Line == nil {
		return all
	}
	// The first box has dealt with the cluster. What is left of k3s may exit at any moment, so it is paused before the copy.
	named := func(name string) int { return slices.IndexFunc(all, func(s step) bool { return s.name == name }) }
	pause := step{"pause", action{"pause k3s", b.Pause}, action{"", b.ContinueK3s}}
	return append([]step{all[named("install")], all[named("retire")], pause, all[named("copy")]}, all[named("stop"):]...)
}

// ErrUndone is part of the error of a migration that has failed, and has left the box to k3s.
var ErrUndone = errors.New("the move was undone, and k3s has the box again")

// Run makes the steps of a journal that has just begun. If one fails, or ctx ends, it undoes them.
func (m *Migration) Run(ctx context.Context) error { return m.runFrom(ctx, 0) }

// Resume continues what was interrupted: it completes a migration that was committed, and undoes any other.
func (m *Migration) Resume(ctx context.Context) error {
	switch m.Journal.Phase {
	case Verifying:
		return m.runFrom(ctx, m.index(StepStart))
	case Moving:
		return m.fail(ctx, errors.New("the move was interrupted"))
	case Undoing:
		return m.Undo(ctx)
	}
	return nil
}

func (m *Migration) index(name string) int {
	return slices.IndexFunc(m.steps(), func(s step) bool { return s.name == name })
}

func (m *Migration) runFrom(ctx context.Context, first int) error {
	j := m.Journal
	for _, s := range m.steps()[first:] {
		if ctx.Err() != nil {
			return m.fail(ctx, errors.New("interrupted"))
		}
		if !j.Begun(s.name) {
			j.Steps = append(j.Steps, s.name)
		}
		if s.name == StepStart {
			j.Phase, j.Unsaved = Verifying, j.Line == nil // the first box goes back last, and lists the changes
		}
		err := j.Save()
		if err == nil {
			err = m.show(ctx, s.do)
		}
		if err != nil && ctx.Err() != nil {
			err = errors.New("interrupted")
		}
		if err != nil {
			return m.fail(ctx, err)
		}
	}
	return j.enter(Moved)
}

func (m *Migration) fail(ctx context.Context, cause error) error {
	m.Show.Note("going back to k3s")
	if err := m.Undo(ctx); err != nil {
		return errors.Join(cause, err)
	}
	return errors.Join(cause, ErrUndone)
}

// Undo takes back the steps in reverse, also if ctx has ended. It stops at the first error: k3s must not start while
// Skiff's containers may run, or without its volumes.
func (m *Migration) Undo(ctx context.Context) error {
	if err := m.undo(context.WithoutCancel(ctx)); err != nil {
		return fmt.Errorf("the way back to k3s is not complete: %w\nno data was deleted; correct that, and run `skiff migrate undo`", err)
	}
	return nil
}

func (m *Migration) undo(ctx context.Context) error {
	j := m.Journal
	if err := j.enter(Undoing); err != nil {
		return err
	}
	for len(j.Steps) > 0 {
		last := len(j.Steps) - 1
		i := m.index(j.Steps[last])
		if i < 0 {
			return fmt.Errorf("this version of skiff does not know the step %q: use the one that began the move", j.Steps[last])
		}
		if err := m.show(ctx, m.steps()[i].undo); err != nil {
			return err
		}
		// Pods have the same UIDs in both clusters. Once k3s runs again, stopping Skiff's once more would hit those of k3s.
		j.Steps = j.Steps[:last]
		if err := j.Save(); err != nil {
			return err
		}
	}
	return j.remove()
}

func (m *Migration) show(ctx context.Context, a action) error {
	switch {
	case a.run == nil:
		return nil
	case a.title == "":
		return a.run(ctx)
	}
	end := m.Show.Begin(a.title)
	err := a.run(ctx)
	end(err)
	return err
}
