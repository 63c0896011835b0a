package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/internal/chans"
	"skiff/internal/printable"
	"skiff/server/controllers/upgrade"
)

const (
	followInterval = 250 * time.Millisecond
	// blockedGrace is how long a block lasts before the command mentions it, and blockedPatience how long it waits for
	// one to pass. Agents reconnect within seconds after a server's restart.
	blockedGrace, blockedPatience = 8 * time.Second, 20 * time.Second
	// silentPatience is how long it waits for a server that does not answer, beyond the timeout of a trial.
	silentPatience = 2 * time.Minute
)

// followUpgrade shows the progress of the Upgrade until there is nothing to wait for. It polls, because
// the server that it asks restarts, too.
func followUpgrade(ctx context.Context, w io.Writer, get func(context.Context) (*upgrade.Upgrade, error)) error {
	var shown upgrade.Status
	answered, unblocked, patience := time.Now(), time.Now(), silentPatience
	for {
		u, err := get(ctx)
		switch {
		case apierrors.IsNotFound(err) && isAbout(err, upgrade.Name):
			return errors.New("upgrade: the Upgrade was deleted; nodes that were upgraded keep the new version")
		case err != nil:
		case u.Status.ObservedGeneration == u.Generation:
			answered, patience = time.Now(), silentPatience+time.Duration(u.Spec.TimeoutSeconds)*time.Second
			if u.Status.Phase != upgrade.Blocked {
				unblocked = answered
			}
			if ended, err := showUpgrade(w, &shown, u.Status, time.Since(unblocked)); ended {
				return err
			}
		}
		if time.Since(answered) > patience {
			return fmt.Errorf("upgrade: cannot get the upgrade's status; see `skiff status`: %w", cmp.Or(err, errors.New("no controller has picked it up")))
		}
		if !chans.Sleep(ctx, followInterval) {
			return errors.New("upgrade: the cluster continues without this command; `skiff upgrade` shows the progress again")
		}
	}
}

// isAbout reports whether an error of the API is about an object, and not about its resource, which a server
// may not serve yet after its start.
func isAbout(err error, name string) bool {
	s, ok := errors.AsType[*apierrors.StatusError](err)
	return ok && s.Status().Details != nil && s.Status().Details.Name == name && !apierrors.IsUnexpectedServerError(err)
}

// showUpgrade prints what is new in a status, and returns the command's result if it has one.
func showUpgrade(w io.Writer, shown *upgrade.Status, s upgrade.Status, blocked time.Duration) (ended bool, err error) {
	if s.Phase == upgrade.Blocked && blocked < blockedGrace {
		return false, nil
	}
	say := func(format string, args ...any) { fmt.Fprintln(w, printable.Text(fmt.Sprintf(format, args...))) }
	if s.Backup != shown.Backup && s.Backup != "" {
		say("The backup is %s, made by server %s.", s.Backup, s.BackupServer)
	}
	if s.Message != shown.Message && s.Phase != upgrade.Failed {
		say("[%d/%d] %s", s.Upgraded, s.Total, s.Message)
	}
	*shown = s
	switch {
	case s.Phase == upgrade.Failed:
		return true, fmt.Errorf("upgrade: %s", s.Message)
	case s.Phase == upgrade.Scheduled:
		say("The cluster will then continue automatically; `skiff upgrade` shows the progress.")
		return true, nil
	case s.Phase == upgrade.Blocked && blocked > blockedPatience:
		for _, n := range s.Nodes {
			if n.Phase == upgrade.Blocked {
				say("  %s: %s", n.Name, n.Message)
			}
		}
		return true, fmt.Errorf("upgrade: %d of %d nodes run %s; the cluster continues automatically when it can, and `skiff upgrade` shows the progress", s.Upgraded, s.Total, s.Version)
	}
	return s.Phase == upgrade.Complete, nil
}
