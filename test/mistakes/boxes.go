package mistakes

import (
	"maps"
	"slices"
)

// backup is what a backup knows.
type backup struct {
	server string
	world  *World
}

// restart ends a box's process in some way, and starts it again.
func (w *World) restart(s Step) bool { return w.runs(s.Box) }

// elect disconnects the leader until there is another one.
func (w *World) elect(Step) bool {
	return len(w.Servers(Running))-1 > len(w.Servers(Stopped))+1
}

func (w *World) stop(s Step) bool { return w.turn(s.Box, Running, Stopped) }

// start also starts servers that were left behind, which must not take writes.
func (w *World) start(s Step) bool {
	return w.turn(s.Box, Stopped, Running) || w.abandoned(s.Box)
}

// abandoned reports whether a server was left behind, and can find that out from a former peer.
func (w *World) abandoned(name string) bool {
	b := w.Boxes[name]
	return b.Server && b.State == LeftBehind && slices.ContainsFunc(b.peers, w.serves)
}

// turn changes the state of a box, if it is the expected one.
func (w *World) turn(name string, from, to State) bool {
	if w.Boxes[name].State != from {
		return false
	}
	w.change(name, func(b *Box) { b.State = to })
	return true
}

func (w *World) backup(s Step) bool {
	if _, taken := w.backups[s.Backup]; taken || !w.serves(s.Box) {
		return false
	}
	w.backups[s.Backup] = backup{server: s.Box, world: w.clone()}
	return true
}

// restore restores a backup. On one of the cluster's servers, the others keep running until they
// notice. For any other box, they are uninstalled first, because they would not give way. A box without a
// cluster takes the name of the server that made the backup, so it must be that server.
func (w *World) restore(s Step) bool {
	from, ok := w.backups[s.Backup]
	inPlace, fresh := w.Boxes[s.Box].member(), w.Boxes[s.Box].State == Uninstalled
	if !ok || fresh && from.server != s.Box {
		return false
	}
	w.continueAlone(s.Box)
	for name, b := range w.Boxes {
		switch {
		case name == s.Box:
			b.joins, b.seen = b.joins+1, maps.Clone(b.Folder)
		case b.State == Uninstalled:
		case b.Server && !inPlace:
			b.State = Uninstalled
		case !inPlace || b.joins != from.world.Boxes[name].joins:
			b.State = LeftBehind // it does not know the server, or the backup does not know it
		}
		w.Boxes[name] = b
	}
	w.Stored, w.known = maps.Clone(from.world.Stored), maps.Clone(from.world.known)
	w.rewindVolumes(from.world.Volumes)
	return true
}

// continueAlone makes a box the only server.
func (w *World) continueAlone(name string) {
	members := append(w.Servers(Running), w.Servers(Stopped)...)
	for _, other := range members {
		w.change(other, func(b *Box) { b.State, b.peers = LeftBehind, members })
	}
	w.change(name, func(b *Box) { b.Server, b.State = true, Running })
}

// recover kills the other servers, and continues without them.
func (w *World) recover(s Step) bool {
	if !w.serves(s.Box) || len(w.Servers(Running)) < 2 {
		return false
	}
	w.continueAlone(s.Box)
	return true
}

// recoverLate tries to recover a server that was left behind, which must be refused.
func (w *World) recoverLate(s Step) bool { return w.abandoned(s.Box) }

// recoverBoth kills all servers, recovers two that cannot reach one another, and lets them meet. Box wins:
// callers that see the other one win swap them.
func (w *World) recoverBoth(s Step) bool {
	return s.Box != s.Node && w.serves(s.Node) && w.recover(s)
}

// split disconnects and recovers a server, while the others remain a majority and create an app. When
// they meet, the recovered one wins, which does not know the app.
func (w *World) split(s Step) bool {
	if s.Box == s.Node || !w.elect(s) || !w.apply(s) {
		return false
	}
	w.Volumes[s.App] = Volume{Node: s.Node, Fate: Orphaned}
	return w.recover(s)
}

func (w *World) promote(s Step) bool { return w.switchRole(s.Box, true) }

func (w *World) demote(s Step) bool { return w.switchRole(s.Box, false) }

func (w *World) switchRole(name string, server bool) bool {
	if !w.runs(name) || w.Boxes[name].Server == server {
		return false
	}
	w.change(name, func(b *Box) { b.Server, b.joins = server, b.joins+1 })
	return true
}

func (w *World) rejoin(s Step) bool {
	w.change(s.Box, func(b *Box) { b.joins++ })
	return w.turn(s.Box, LeftBehind, Running)
}

func (w *World) uninstall(s Step) bool {
	return w.turn(s.Box, Running, Uninstalled) || w.turn(s.Box, LeftBehind, Uninstalled)
}

// install joins the cluster in the box's former role. It has kept its manifests, but not what it knew of them.
func (w *World) install(s Step) bool {
	w.change(s.Box, func(b *Box) { b.joins, b.seen = b.joins+1, nil })
	return w.turn(s.Box, Uninstalled, Running)
}

// rebuild uninstalls all boxes, and creates a new cluster on one, from the manifests that it has kept.
func (w *World) rebuild(s Step) bool {
	for name := range w.Boxes {
		w.change(name, func(b *Box) { b.State = Uninstalled })
	}
	w.change(s.Box, func(b *Box) { b.Server = true })
	w.rewindVolumes(nil)
	clear(w.Stored)
	clear(w.known)
	clear(w.backups)
	return w.install(s)
}
