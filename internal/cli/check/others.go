package check

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"skiff/internal/files/datadir"
	"skiff/internal/host/distribution"
	"skiff/internal/host/hostnet"
	"skiff/internal/migrate/move"
	"skiff/runtime/containerd"
	"skiff/runtime/instance"
)

// others looks for another cluster's node on this box, and for pods that one has left. Both would
// use the same cgroups and kernel rules.
func (b Box) others(context.Context) Result {
	running, err := distribution.Running(distribution.Network)
	switch {
	case err != nil:
		return warn(err.Error(), "cannot list processes")
	case running != nil && b.Service:
		return fail(running.Name+" runs (process "+running.PID+")", "two nodes on one box interfere with each other; "+running.Of.Advice)
	case running != nil:
		return warn(running.Name+" runs (process "+running.PID+")", "stop and disable it: two nodes on one box interfere with each other")
	case b.Service:
		for _, d := range distribution.All {
			if d.Installed() {
				return fail(d.Name+" is installed ("+d.Data+")", "it would interfere after a reboot; "+d.Advice)
			}
		}
	}
	if b.Node {
		return b.otherPods()
	}
	return ok("none")
}

// migration looks for a move from k3s that is neither finished nor undone.
func (b Box) migration(context.Context) Result {
	j, err := move.Read(move.Dir)
	switch {
	case err != nil:
		return warn(err.Error(), "see `skiff migrate status`")
	case j == nil || j.DataDir != b.DataDir:
		return ok("none")
	}
	return warn(j.State())
}

// otherPods looks for running pods of a skiff with another data directory. For an agent it only
// warns, because only the server knows whether their addresses overlap the cluster's.
func (b Box) otherPods() Result {
	networks, err := hostnet.OtherPodNetworks(instance.Of(b.DataDir).Bridge())
	if err != nil {
		return warn(err.Error(), "cannot list the box's networks")
	}
	for _, n := range networks {
		_, overlaps := n.Overlaps(b.Ranges["cluster-cidr"])
		if n.Pods == 0 || b.Ranges != nil && !overlaps {
			continue // skiff removes it at its start, or it does not interfere
		}
		dir := "DIR"
		if in, ok := instance.OfBridge(n.Link); ok {
			dir = cmp.Or(containerd.DataDirOf(in), dir)
		}
		if m, _ := datadir.ReadMarker(b.DataDir); m != nil {
			if last, ok := m.LastPlace(b.DataDir); ok && last.Path == dir {
				continue // the data directory was moved, and its next start stops them
			}
		}
		found, do := fmt.Sprintf("%d pods of the data directory %s are still running (%s)", n.Pods, dir, n.Link), "stop them with `skiff killall --data-dir "+dir+"`, or start skiff with that directory"
		if b.Ranges == nil {
			return warn(found, do)
		}
		return fail(found, do)
	}
	return ok("none")
}

// ranges looks for networks of the box that overlap the cluster's address ranges. With such a
// network, the server would not start.
func (b Box) ranges(context.Context) Result {
	if err := hostnet.CheckFamilies(b.Ranges); err != nil {
		found, do, _ := strings.Cut(err.Error(), " on this box: ")
		return fail(found, do)
	}
	conflict, err := hostnet.FindConflict(b.Ranges)
	if err != nil {
		return warn(err.Error(), "cannot list the box's networks")
	}
	if conflict != nil {
		return fail(fmt.Sprintf("%s overlaps %s of %s", conflict.Range, conflict.Network, conflict.Link), "hosts there would be unreachable: "+conflict.Advice())
	}
	var found []string
	for _, list := range b.Ranges {
		for _, p := range list {
			found = append(found, p.String())
		}
	}
	slices.Sort(found)
	return ok("%s are unused", strings.Join(found, ", "))
}
