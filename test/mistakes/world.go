package mistakes

import (
	"maps"
	"slices"
)

// Boxes are the names of the boxes. At the start, the last one is an agent, and the others are servers.
var Boxes = []string{"p", "q", "r", "a"}

// State is what a box does.
type State int

const (
	Running State = iota
	// Stopped means that the box continues when it is started.
	Stopped
	// LeftBehind means that a recovery or a restore has continued without the box. Its process may run.
	LeftBehind
	Uninstalled
)

// Box is a server or an agent.
type Box struct {
	Server bool
	State  State
	// Folder is its folder of manifests, and seen is what that contained when its server last looked, nil if it never has.
	Folder, seen Files
	// removed has the files that were ever removed from the folder.
	removed map[string]bool
	// joins counts how often it got new credentials.
	joins int
	// peers were the servers when it was left behind.
	peers []string
}

// member reports whether the box is one of the cluster's servers.
func (b Box) member() bool { return b.Server && (b.State == Running || b.State == Stopped) }

// Fate is what must be true of a volume.
type Fate int

const (
	// Claimed means that the volume has its claim, which nobody has deleted.
	Claimed Fate = iota
	// Deleted means that its claim was deleted, and that it can be undeleted.
	Deleted
	// Orphaned means that the cluster has forgotten the volume, which can be undeleted. As nobody
	// has deleted it, it is not in the trash.
	Orphaned
	// Disputed means that a backup and the disk disagree on whether it was deleted, or where it is. Either it has a
	// claim, or it can be undeleted.
	Disputed
)

// Volume is the volume of an app.
type Volume struct {
	Node string
	Fate Fate
	// changes counts deletions, undeletions and transfers.
	changes int
}

// World is the state of the boxes and their cluster. Its exported methods do not change it.
type World struct {
	Boxes map[string]Box
	// Volumes has the name of the app as its key.
	Volumes map[string]Volume
	// Stored has the cluster's manifests.
	Stored Files
	// Editions has the apps in each edition of a manifest, from 0.
	Editions [][]string
	// known has the names of all manifests that the cluster ever had.
	known   map[string]bool
	backups map[string]backup
}

// NewWorld returns three servers and an agent. All servers have the same shop.yaml, without apps.
func NewWorld() *World {
	w := &World{
		Boxes: map[string]Box{}, Volumes: map[string]Volume{}, Stored: Files{}, Editions: [][]string{nil},
		known: map[string]bool{}, backups: map[string]backup{},
	}
	w.Boxes["a"] = Box{Folder: Files{}, removed: map[string]bool{}}
	for _, name := range Boxes[:3] {
		w.Boxes[name] = Box{Server: true, Folder: Files{"shop.yaml": 0}, removed: map[string]bool{}}
		w.readFolder(name)
	}
	return w
}

// After returns the world after a step, or false if the step is not possible. Leader stands for the
// first running server: callers that know better replace it first.
func (w *World) After(s Step) (*World, bool) {
	v, ok := verbNamed(s.Verb)
	if !ok {
		return nil, false
	}
	if s.Box == Leader {
		s.Box = w.Servers(Running)[0]
	}
	next := w.clone()
	if !v.effect(next, s) || !next.hasQuorum() {
		return nil, false
	}
	for _, name := range next.Servers(Running) {
		next.readFolder(name)
	}
	return next, true
}

// Repairs returns the steps after which all boxes run, and all volumes have claims.
func (w *World) Repairs() (steps Sequence) {
	for _, repair := range []struct {
		of   State
		verb string
	}{{Stopped, "start"}, {LeftBehind, "rejoin"}, {Uninstalled, "install"}} {
		for _, name := range Boxes {
			if w.Boxes[name].State == repair.of {
				steps = append(steps, Step{Verb: repair.verb, Box: name})
			}
		}
	}
	for _, app := range w.Apps() {
		if w.Volumes[app].Fate != Claimed {
			steps = append(steps, Step{Verb: "undelete", App: app})
		}
	}
	return steps
}

// Servers returns the names of the servers in a state. At least one is Running.
func (w *World) Servers(state State) []string {
	return slices.DeleteFunc(slices.Clone(Boxes), func(name string) bool {
		b := w.Boxes[name]
		return !b.Server || b.State != state
	})
}

// Apps returns the sorted names of the apps that ever had a volume.
func (w *World) Apps() []string { return slices.Sorted(maps.Keys(w.Volumes)) }

func (w *World) hasQuorum() bool { return len(w.Servers(Running)) > len(w.Servers(Stopped)) }

func (w *World) runs(name string) bool { return w.Boxes[name].State == Running }

func (w *World) serves(name string) bool { return w.runs(name) && w.Boxes[name].Server }

func (w *World) change(name string, f func(*Box)) {
	b := w.Boxes[name]
	f(&b)
	w.Boxes[name] = b
}

func (w *World) clone() *World {
	c := &World{
		Boxes: map[string]Box{}, Volumes: maps.Clone(w.Volumes), Stored: maps.Clone(w.Stored),
		Editions: slices.Clone(w.Editions), known: maps.Clone(w.known), backups: maps.Clone(w.backups),
	}
	for name, b := range w.Boxes {
		b.Folder, b.seen, b.removed = maps.Clone(b.Folder), maps.Clone(b.seen), maps.Clone(b.removed)
		c.Boxes[name] = b
	}
	return c
}
