package move

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"skiff/internal/files/paths"
	"skiff/internal/migrate/objects"
	"skiff/internal/protocol/volumedata"
)

// Layout decides where the data of k3s goes: out of the reach of k3s-uninstall.sh, but never to another disk.
type Layout struct {
	// K3sDir is the data directory of k3s, and Storage its directory for volumes.
	K3sDir, Storage string
	// Volumes is Skiff's default directory for volumes.
	Volumes string
	// Removes reports whether k3s-uninstall.sh deletes a path.
	Removes func(path string) bool
	// MountPoints are those of the box.
	MountPoints []string
	// Shared are the directories that both k3s and Skiff use, such as /var/lib/kubelet.
	Shared []string
}

const (
	// besideDir is a directory for volumes next to the data directory of k3s.
	besideDir = "skiff-volumes"
	// HiddenDir is one on a disk that is mounted inside of it. The script spares names with a dot there; its older
	// versions unmount the disk first.
	HiddenDir = ".skiff"
	// othersDir, in a directory for volumes, gets what is no volume.
	othersDir = "from-k3s"
	// asideSuffix is appended to the names of shared directories.
	asideSuffix = ".k3s"
)

// mountOf returns what two directories must have in common for a rename: the mount and, because btrfs has several in one, the device.
func (l Layout) mountOf(path string) string {
	path, point := paths.Resolve(path), ""
	for _, p := range l.MountPoints {
		if paths.Within(path, p) && len(p) > len(point) {
			point = p
		}
	}
	var st unix.Stat_t
	for unix.Stat(path, &st) != nil && path != "/" {
		path = filepath.Dir(path)
	}
	return fmt.Sprint(st.Dev, point)
}

// inReach reports whether the files at a path without links would be deleted with k3s.
func (l Layout) inReach(real string) bool {
	return l.Removes(real) || paths.Within(real, paths.Resolve(l.K3sDir))
}

// refuge returns the directory for volumes to which the entries of a directory can be renamed.
func (l Layout) refuge(dir string) string {
	dir, mount := paths.Resolve(dir), l.mountOf(dir)
	beside := filepath.Join(filepath.Dir(paths.Resolve(l.K3sDir)), besideDir)
	switch {
	case l.mountOf(l.Volumes) == mount:
		return l.Volumes
	case !l.inReach(dir): // k3s has a link to it
		return dir
	case l.mountOf(beside) == mount:
		return beside
	}
	for l.inReach(filepath.Dir(dir)) && l.mountOf(filepath.Dir(dir)) == mount {
		dir = filepath.Dir(dir)
	}
	return filepath.Join(dir, HiddenDir)
}

// movable reports whether a rename takes the files at a path along, and leaves /etc/fstab right.
func (l Layout) movable(path string) bool {
	_, err := os.Readlink(path)
	real := paths.Resolve(path)
	return err != nil && !slices.ContainsFunc(l.MountPoints, func(p string) bool { return paths.Within(p, real) })
}

// VolumePath returns the function for objects.Options on a node. A node finds a volume by its name in all its directories, so
// the disks of other nodes need not be known.
func (l Layout) VolumePath(node string) func(objects.Volume) string {
	chosen := map[[2]string]string{} // a pathPattern can give several volumes the same directory
	return func(v objects.Volume) string {
		own, key := v.Node == node || v.Node == "", [2]string{v.Node, v.Path}
		if !l.Removes(v.Path) || own && !l.movable(v.Path) {
			return ""
		}
		dir, name := l.Volumes, filepath.Base(v.Path)
		if own {
			dir = l.refuge(filepath.Dir(v.Path))
		}
		if v.Claim != "" {
			name = volumedata.DirectoryName(v.Namespace, v.Claim, v.Name)
		}
		if chosen[key] == "" {
			chosen[key] = filepath.Join(dir, name)
		}
		return chosen[key]
	}
}

// VolumeDir returns the directory that takes the place of Storage, "" if that is the default one.
func (l Layout) VolumeDir() string {
	dir := l.Storage
	if l.Removes(dir) {
		dir = l.refuge(dir)
	} else if !exists(dir) {
		return ""
	}
	if dir == l.Volumes {
		return ""
	}
	return dir
}

// Placement is where the data of a node goes.
type Placement struct {
	Moves []Move
	// VolumeDirs are the directories that Skiff needs in volume-dir.
	VolumeDirs []string
	// InReach is the data that has to stay below a directory of k3s.
	InReach []string
}

// Place decides about the volumes of this box's node, and about all else in the directories of k3s that is not its own.
func (l Layout) Place(volumes []objects.Volume) (*Placement, error) {
	p := &Placement{}
	if dir := l.VolumeDir(); dir != "" {
		l.addDir(p, dir)
	}
	var taken []string
	for _, v := range volumes {
		if slices.Contains(taken, v.Path) {
			continue
		}
		if taken = append(taken, v.Path); !exists(v.Path) {
			continue // a pod that needs it says so
		}
		if err := l.placeVolume(p, v); err != nil {
			return nil, err
		}
	}
	if err := l.placeOthers(p, l.K3sDir, taken); err != nil {
		return nil, err
	}
	for _, m := range p.Moves {
		if m.From != m.To && exists(m.To) {
			return nil, fmt.Errorf("%s is in the way of %s: move it elsewhere", m.To, m.From)
		}
	}
	for _, dir := range l.Shared {
		_, err := os.Readlink(dir)
		if exists(dir) && !exists(dir+asideSuffix) && (err == nil || !slices.Contains(l.MountPoints, paths.Resolve(dir))) {
			p.Moves = append(p.Moves, Move{Kind: Aside, From: dir, To: dir + asideSuffix})
		}
	}
	return p, nil
}

func (l Layout) addDir(p *Placement, dir string) {
	if dir != l.Volumes && !slices.Contains(p.VolumeDirs, dir) {
		if p.VolumeDirs = append(p.VolumeDirs, dir); filepath.Base(dir) == HiddenDir {
			p.InReach = append(p.InReach, dir)
		}
	}
}

func (l Layout) placeVolume(p *Placement, v objects.Volume) error {
	m := Move{Kind: Volume, From: v.Path, To: v.Path, Claim: v.Namespace + "/" + v.Claim}
	renamed := v.NewPath != "" && v.NewPath != v.Path
	switch {
	case renamed && !l.movable(v.Path):
		return fmt.Errorf("%s, the volume of PVC %s, is a link or has a mount point, and cannot be moved: make it a plain directory", v.Path, m.Claim)
	case renamed:
		m.To = filepath.Join(l.refuge(filepath.Dir(v.Path)), filepath.Base(v.NewPath))
	case l.Removes(v.Path) && l.movable(v.Path): // the first server has another data directory
		m.To = filepath.Join(l.refuge(filepath.Dir(v.Path)), filepath.Base(v.Path))
	case l.Removes(v.Path):
		p.InReach = append(p.InReach, v.Path)
	}
	// Skiff only takes a directory for a volume if its name has that of the PersistentVolume.
	if m.To != m.From || !l.Removes(v.Path) && strings.HasPrefix(filepath.Base(v.Path), v.Name) {
		l.addDir(p, filepath.Dir(m.To))
	}
	p.Moves = append(p.Moves, m)
	return nil
}

// isShared reports whether k3s was given a directory such as /mnt/data or /home/pi. The other files there may be anybody's,
// and their users could not follow them into a directory that only root can open.
func (l Layout) isShared() bool {
	return !strings.Contains(filepath.Base(paths.Resolve(l.K3sDir)), "k3s")
}

// placeOthers adds the entries of a directory that are neither k3s's nor in volumes: the directories of deleted
// PersistentVolumes, and those of hostPath volumes.
func (l Layout) placeOthers(p *Placement, dir string, volumes []string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		isBelow := func(other string) bool { return paths.Within(other, path) }
		switch {
		case slices.Contains(volumes, path), e.Name() == HiddenDir, e.Name() == "lost+found":
		case isBelow(l.Storage) || slices.ContainsFunc(volumes, isBelow):
			if err := l.placeOthers(p, path, volumes); err != nil {
				return err
			}
		case dir == l.K3sDir && slices.Contains([]string{"agent", "data", "server"}, e.Name()), !l.inReach(paths.Resolve(path)):
		case l.isShared() && !paths.Within(dir, filepath.Join(l.K3sDir, "storage")):
		case !l.movable(path):
			p.InReach = append(p.InReach, path)
		default:
			p.Moves = append(p.Moves, Move{Kind: Other, From: path, To: filepath.Join(l.refuge(dir), othersDir, strings.TrimPrefix(path, l.K3sDir))})
		}
	}
	return nil
}
