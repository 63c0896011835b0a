package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"skiff/agent"
	"skiff/agent/join"
	"skiff/internal/files/datadir"
	"skiff/server/cluster/membership"
)

// leaving takes the server or agent of a data directory out of its cluster, before it is removed.
type leaving struct {
	dir    string
	marker *datadir.Marker
	// force ignores that a server cannot leave.
	force bool
	// leaver is nil unless the directory is a server's, and place is known.
	leaver *membership.Leaver
	place  membership.Place
	// failed is set if a server could not leave, but is removed by force.
	failed bool
	// left is set if an uninstall that failed later has left the cluster.
	left bool
}

// leaveTimeout limits the time for a server to leave its cluster, forcedLeaveTimeout if it may fail.
const leaveTimeout, forcedLeaveTimeout = 20 * time.Second, 10 * time.Second

// planLeaving finds out what the data directory belongs to, without changing anything. marker is nil
// if the directory is empty, running reports whether a server or agent uses it.
func planLeaving(ctx context.Context, dir string, marker *datadir.Marker, running, force bool) (*leaving, error) {
	l := &leaving{dir: dir, marker: marker, force: force, left: !running && datadir.BeingRemoved(dir)}
	if l.left || marker == nil || marker.ServedBy() != datadir.Server || marker.Store == "" {
		return l, nil
	}
	leaver, err := membership.NewLeaver(dir, *marker, running)
	if err == nil {
		if l.place, err = leaver.Place(ctx); err == nil {
			l.leaver = leaver
			return l, nil
		}
		err = errors.Join(err, leaver.Close())
	}
	if force {
		return l, nil
	}
	return nil, fmt.Errorf("cannot find out which other servers the cluster has: %w; nothing was removed; `skiff uninstall --force` removes this one anyway, %s", err, forceCost)
}

// forceCost says what happens to the cluster if a server is removed by force.
const forceCost = "but the others may then lose quorum and become read-only"

func (l *leaving) close() {
	if l.leaver != nil {
		_ = l.leaver.Close() // nothing was written
	}
}

// what returns the data directory's path and, if known, what it belongs to.
func (l *leaving) what() string {
	if l.marker == nil {
		return l.dir
	}
	switch l.marker.ServedBy() {
	case datadir.Server:
		return l.dir + " (" + l.whatServer() + ")"
	case datadir.Agent:
		return fmt.Sprintf("%s (an agent, the node %s of another box's cluster)", l.dir, l.marker.Node)
	default:
		return l.dir
	}
}

func (l *leaving) whatServer() string {
	kind := "a server"
	if l.marker.Witness {
		kind = "a witness"
	}
	switch {
	case l.marker.Store == "": // it has never started
		return kind
	case l.left:
		return kind + " that was being removed"
	case l.failed || l.leaver == nil:
		return kind + " that could not leave its cluster"
	case !l.place.Member:
		return kind + " that no longer belongs to its cluster"
	case len(l.place.Servers) == 0:
		return kind + ", with its cluster"
	}
	return kind + "; the cluster continues with " + strings.Join(l.place.Servers, ", ")
}

// run leaves the cluster. It returns what is left to do for the user.
func (l *leaving) run(ctx context.Context) (notes []string, err error) {
	switch {
	case l.marker == nil, l.left:
		return nil, nil
	case l.marker.ServedBy() == datadir.Agent:
		return l.leaveAsAgent(ctx), nil
	case l.marker.ServedBy() != datadir.Server || l.marker.Store == "":
		return nil, nil
	case l.leaver == nil:
		return l.stillCounted(), nil
	case !l.place.Member:
		return nil, nil
	case len(l.place.Servers) == 0:
		for _, witness := range l.place.Witnesses {
			notes = append(notes, fmt.Sprintf("the witness %s no longer has a cluster; on that box, run: skiff uninstall --force", witness))
		}
		return notes, nil
	}
	return l.leaveAsServer(ctx)
}

// leaveAsAgent deletes the Node. A Node that stays does no harm, so this never fails.
func (l *leaving) leaveAsAgent(ctx context.Context) []string {
	err := agent.Leave(ctx, l.dir, l.marker.Node)
	if err == nil || errors.Is(err, join.ErrNotJoined) {
		return nil
	}
	return []string{fmt.Sprintf("the cluster may still have the node (%v); to remove it, run on a server: skiff kubectl delete node %s", err, l.marker.Node)}
}

func (l *leaving) leaveAsServer(ctx context.Context) ([]string, error) {
	timeout := leaveTimeout
	if l.force {
		timeout = forcedLeaveTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	removal, err := l.leaver.Leave(ctx)
	switch {
	case err == nil:
		return removal.Left, nil
	case l.force:
		l.failed = true
		return l.stillCounted(), nil
	}
	advice := "; nothing was removed; `skiff uninstall --force` removes this server anyway, " + forceCost
	if silent := (*membership.SilentError)(nil); errors.As(err, &silent) {
		advice = "; nothing was removed; start another server first or, if all others are lost for good, run `skiff uninstall --force`, which removes the cluster"
	}
	return nil, fmt.Errorf("this server cannot leave its cluster: %w%s", err, advice)
}

// stillCounted says how to repair the cluster of a server that was removed by force.
func (l *leaving) stillCounted() []string {
	return []string{fmt.Sprintf("if the cluster has other servers, they still count this one: run `skiff node remove %s` on one of them or, if they have no quorum, restart one with `skiff server --recover`", l.marker.Node)}
}
