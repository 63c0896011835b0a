package mistakes

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// Files maps the paths of manifests to their editions. Each edit makes a new edition, which can be
// recognized in the cluster.
type Files map[string]int

// Editions returns the sorted editions of the files.
func (f Files) Editions() []int { return slices.Compact(slices.Sorted(maps.Values(f))) }

// Moved returns where "move" puts a file: into the subfolder apps, or back.
func Moved(file string) string {
	if name, ok := strings.CutPrefix(file, "apps/"); ok {
		return name
	}
	return "apps/" + file
}

// WithFolder returns the world in which a box has a folder that nobody has touched. A restore
// leaves such a folder.
func (w *World) WithFolder(name string, folder Files) *World {
	next := w.clone()
	next.change(name, func(b *Box) { b.Folder, b.seen = maps.Clone(folder), maps.Clone(folder) })
	return next
}

// readFolder has the rules of docs/guides/manifests.md: a change wins, and an untouched copy does not, even
// if it is moved. Removing a file only counts if it was the cluster's edition, and not the last one in its
// folder. A new server only adds the files of which the cluster has never heard.
func (w *World) readFolder(name string) {
	b, before := w.Boxes[name], maps.Clone(w.Stored)
	moved := map[string]bool{}
	for file, edition := range b.seen {
		if _, there := b.Folder[file]; there {
			continue
		}
		_, old := b.seen[Moved(file)]
		moved[Moved(file)] = !old && b.Folder.has(Moved(file), edition)
		if before.has(file, edition) && (moved[Moved(file)] || b.Folder.hasNeighbour(file)) {
			delete(w.Stored, file)
		}
	}
	for file, edition := range b.Folder {
		switch {
		case b.seen == nil && w.known[file], b.seen.has(file, edition), moved[file] && !before.has(Moved(file), edition):
		default:
			w.Stored[file], w.known[file] = edition, true
		}
	}
	w.change(name, func(b *Box) { b.seen = maps.Clone(b.Folder) })
}

// hasNeighbour reports whether there are files in the folder of this one, or below it.
func (f Files) hasNeighbour(file string) bool {
	dir, _ := path.Split(file)
	return slices.ContainsFunc(slices.Collect(maps.Keys(f)), func(other string) bool { return strings.HasPrefix(other, dir) })
}

func (f Files) has(file string, edition int) bool {
	got, ok := f[file]
	return ok && got == edition
}

// local returns the apps in the box's own copy of the file, and whether it has one that can be edited.
func (w *World) local(s Step) ([]string, bool) {
	edition, ok := w.Boxes[s.Box].Folder[s.File]
	if !ok {
		return nil, false
	}
	return slices.Clone(w.Editions[edition]), w.Boxes[s.Box].member()
}

// write makes a new edition with the apps.
func (w *World) write(s Step, apps []string) bool {
	w.Boxes[s.Box].Folder[s.File] = len(w.Editions)
	w.Editions = append(w.Editions, apps)
	return true
}

// append adds a new app to a file, which need not exist.
func (w *World) append(s Step) bool {
	apps, _ := w.local(s)
	return w.serves(s.Box) && w.apply(s) && w.write(s, append(apps, s.App))
}

// repeat adds an app that exists to a file, which adopts it or shares it with another file.
func (w *World) repeat(s Step) bool {
	apps, _ := w.local(s)
	_, exists := w.Volumes[s.App]
	return exists && w.Boxes[s.Box].member() && !slices.Contains(apps, s.App) && w.write(s, append(apps, s.App))
}

// cut deletes an app from a file.
func (w *World) cut(s Step) bool {
	apps, ok := w.local(s)
	i := slices.Index(apps, s.App)
	return ok && i >= 0 && w.write(s, slices.Delete(apps, i, i+1))
}

// edit changes a file, but not its apps. If the copy was out of date, they are those of the past.
func (w *World) edit(s Step) bool {
	apps, ok := w.local(s)
	return ok && w.write(s, apps)
}

// copy puts the cluster's edition of a file on a server. Like move, it leaves out the files that were
// removed there, because it depends on the time whether that counts as a move.
func (w *World) copy(s Step) bool {
	edition, ok := w.Stored[s.File]
	if !ok || !w.serves(s.Box) || w.Boxes[s.Box].Folder.has(s.File, edition) || w.Boxes[s.Box].removed[Moved(s.File)] {
		return false
	}
	w.Boxes[s.Box].Folder[s.File] = edition
	return true
}

// link replaces a file with a symbolic link to the same content. The cluster must have a file of
// that name, because writing one again is the way to bring it back.
func (w *World) link(s Step) bool {
	_, ok := w.local(s)
	_, stored := w.Stored[s.File]
	return ok && stored
}

func (w *World) move(s Step) bool {
	folder := w.Boxes[s.Box].Folder
	_, ok := w.local(s)
	if _, taken := folder[Moved(s.File)]; !ok || taken || w.Boxes[s.Box].removed[Moved(s.File)] {
		return false
	}
	folder[Moved(s.File)] = folder[s.File]
	delete(folder, s.File)
	return true
}

func (w *World) remove(s Step) bool {
	_, ok := w.local(s)
	delete(w.Boxes[s.Box].Folder, s.File)
	w.Boxes[s.Box].removed[s.File] = true
	return ok
}

// empty removes all files of a folder, as roles of Ansible for k3s do.
func (w *World) empty(s Step) (ok bool) {
	for file := range w.Boxes[s.Box].Folder {
		ok = w.remove(Step{Box: s.Box, File: file})
	}
	return ok
}

// withdraw is `skiff manifest remove`.
func (w *World) withdraw(s Step) bool {
	_, ok := w.Stored[s.File]
	delete(w.Stored, s.File)
	return ok
}
