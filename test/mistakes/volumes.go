package mistakes

import "strings"

// apply creates an app with kubectl. Its pod writes its file before the next step.
func (w *World) apply(s Step) bool {
	if _, exists := w.Volumes[s.App]; exists || !w.runs(s.Node) {
		return false
	}
	w.Volumes[s.App] = Volume{Node: s.Node}
	return true
}

func (w *World) deleteClaim(s Step) bool {
	v, ok := w.Volumes[s.App]
	if !ok || v.Fate != Claimed {
		return false
	}
	w.Volumes[s.App] = Volume{Node: v.Node, Fate: Deleted, changes: v.changes + 1}
	return true
}

// deleteNamespace is only possible if the namespace has a claim, because it may not exist otherwise.
func (w *World) deleteNamespace(s Step) (ok bool) {
	for _, app := range w.Apps() {
		if strings.HasPrefix(app, s.Namespace+"/") && w.deleteClaim(Step{App: app}) {
			ok = true
		}
	}
	return ok
}

func (w *World) undelete(s Step) bool {
	v, ok := w.Volumes[s.App]
	if !ok || v.Fate == Claimed || !w.runs(v.Node) {
		return false
	}
	w.Volumes[s.App] = Volume{Node: v.Node, Fate: Claimed, changes: v.changes + 1}
	return true
}

// transfer brings a volume to another node.
func (w *World) transfer(s Step) bool {
	v, ok := w.Volumes[s.App]
	if !ok || v.Fate != Claimed || v.Node == s.Node || !w.runs(v.Node) || !w.runs(s.Node) {
		return false
	}
	w.Volumes[s.App] = Volume{Node: s.Node, changes: v.changes + 1}
	return true
}

// restoreVolume backs a volume up, which may go through any server, and restores it on another node.
func (w *World) restoreVolume(s Step) bool { return len(w.Servers(Stopped)) == 0 && w.transfer(s) }

// rewindVolumes sets the fates for a cluster that only knows the given volumes, while the disks stay as they are.
func (w *World) rewindVolumes(known map[string]Volume) {
	for app, v := range w.Volumes {
		then, ok := known[app]
		switch {
		case ok && then.changes == v.changes && then.Fate == Claimed:
			v.Fate = Claimed
		case v.Fate == Disputed || ok && then.Fate != Orphaned && (then.Fate != Deleted || then.changes != v.changes):
			v.Fate = Disputed
		case v.Fate == Claimed:
			v.Fate = Orphaned
		}
		w.Volumes[app] = v
	}
}
