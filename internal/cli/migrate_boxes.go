package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"skiff/internal/chans"
	"skiff/internal/cli/install"
	"skiff/internal/migrate/move"
	"skiff/internal/protocol/handover"
)

// This file has what every box of a cluster with several asks of Skiff's servers. migrate_follow.go has what only the further ones do.

// Waits for a server: of a user, and of a move that must not fail because of an election or a restart.
const askPatience, movePatience = 15 * time.Second, 2 * time.Minute

// ask sends a request about this box, and repeats it while no server answers. The error is a handover.Refusal if one has.
func (b *k3sBox) ask(ctx context.Context, action handover.Action, patience time.Duration) (handover.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	q := handover.Request{Action: action, Node: b.journal.Node, Role: string(b.journal.Role), OtherBoxes: b.journal.OtherBoxes}
	if b.journal.Line != nil {
		return askWithLine(ctx, b.journal.Line, q)
	}
	_, client, err := b.skiffAPI()
	if err != nil {
		return handover.Response{}, err
	}
	for {
		answer, err := handover.Ask(ctx, client.Discovery().RESTClient(), q)
		if err == nil || isRefusal(err) || !chans.Sleep(ctx, time.Second) {
			return answer, err
		}
	}
}

func isRefusal(err error) bool { return errors.As(err, new(handover.Refusal)) }

// verifyAmongBoxes is Verify in a cluster with several boxes.
func (b *k3sBox) verifyAmongBoxes(ctx context.Context) error {
	down := false
	err := b.awaitApplications(ctx, func() (failed, waiting []string, err error) {
		answer, err := b.ask(ctx, handover.Verify, askPatience)
		why := "not ready yet, on a box that has moved earlier: "
		if len(answer.Waiting) > 0 {
			why = "not ready yet, and may need a box that has not moved: "
		}
		for _, line := range answer.NotReady {
			waiting = append(waiting, why+line)
		}
		down = len(waiting) > 0
		return answer.Failed, waiting, err
	})
	if down {
		b.stopped = time.Time{} // it is too early to say for how long
	}
	return err
}

// announce tells the cluster that the box has moved, and prints the lines for the others.
func (b *k3sBox) announce(ctx context.Context) error {
	j, w := b.journal, b.c.App.Writer
	if _, err := b.ask(ctx, handover.Complete, movePatience); err != nil {
		return fmt.Errorf("this box has moved, but the cluster does not know yet: run `skiff migrate k3s` again (%w)", err)
	}
	j.Announced = true
	if err := j.Save(); err != nil {
		return err
	}
	if j.Line != nil {
		if answer, err := b.ask(ctx, handover.Verify, askPatience); err == nil && len(answer.Waiting) > 0 {
			fmt.Fprintf(w, "\nStill to move: %s. `skiff status` on a server prints their lines.\n", strings.Join(answer.Waiting, ", "))
		}
		return nil
	}
	answer, err := b.ask(ctx, handover.List, movePatience)
	if err != nil {
		return fmt.Errorf("`skiff status` prints the lines for the other boxes: %w", err)
	}
	if len(answer.Lines) > 0 {
		fmt.Fprint(w, "\nMove the other boxes now, one after the other. Until then their pods keep running in k3s, but cannot reach those in Skiff.\n"+handover.FormatLines(withCommands(answer.Lines)))
	}
	return nil
}

// withCommands completes lines. Their commands get skiff from where this box got it.
func withCommands(lines []handover.Line) []handover.Line {
	for i, l := range lines {
		var from install.Source
		if record, err := install.ReadRecord("/"); err == nil && record != nil {
			from = record.Source
		}
		lines[i].Command = strings.TrimSuffix(installer(from, l.Token), " install") + " migrate k3s --server " + l.Server
	}
	return lines
}

// checkLast returns an error unless the first box may go back, which thaws k3s. It changes nothing.
func (b *k3sBox) checkLast(ctx context.Context) error {
	j := b.journal
	if j.Phase != move.Moved || j.Line != nil {
		return nil // no line was printed before
	}
	if !j.OtherBoxes { // only boxes that have joined since are in the way, and the way back needs no server
		if _, err := b.ask(ctx, handover.CheckUndo, time.Second); isRefusal(err) {
			return explainUndo(err)
		}
		return nil
	}
	_, err := b.ask(ctx, handover.CheckUndo, askPatience)
	return explainUndo(err)
}

// prepareUndo sees to it that nothing runs twice once k3s has this box again.
func (b *k3sBox) prepareUndo(ctx context.Context, force bool) error {
	j := b.journal
	if j.Forced = j.Forced || force; j.Forced {
		return nil
	}
	if j.Phase != move.Moved || j.Line == nil {
		return b.checkLast(ctx)
	}
	j.Announced = false
	if err := j.Save(); err != nil {
		return err
	}
	_, err := b.ask(ctx, handover.Return, askPatience)
	if isRefusal(err) {
		j.Announced = true
		return errors.Join(explainUndo(err), j.Save())
	}
	return explainUndo(err)
}

func explainUndo(err error) error {
	const force = "if Skiff's containers are stopped on all other boxes (`skiff stop --all`), or these are off for good, pass --force"
	switch {
	case err == nil || errors.Is(err, handover.ErrFinished):
		return err
	case isRefusal(err):
		return fmt.Errorf("%w\nnothing was changed; %s", err, force)
	}
	return fmt.Errorf("without a server of Skiff, it is not known whether applications would run twice: %w\nnothing was changed; start the servers, or, %s", err, force)
}

// finishAmongBoxes ends the way back for all boxes or, with CheckFinish, asks whether it may.
func (b *k3sBox) finishAmongBoxes(ctx context.Context, action handover.Action) error {
	if b.c.Bool("force") || !b.journal.OtherBoxes || b.journal.Phase != move.Moved {
		return nil
	}
	_, err := b.ask(ctx, action, askPatience)
	switch {
	case err == nil:
		return nil
	case isRefusal(err):
		return fmt.Errorf("%w; nothing was deleted", err)
	}
	return fmt.Errorf("%w\nnothing was deleted; if that server is gone for good and all boxes have moved, pass --force", err)
}
