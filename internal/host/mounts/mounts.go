// Package mounts lists mount points, and notices disks that are missing.
//
//	err := mounts.CheckPresent("/mnt/ssd/skiff")	// before anything is written there
//	points, err := mounts.At("/var/lib/skiff")	// /var/lib/skiff/pods/…/volumes/…
package mounts

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// At returns the mount points at and below directories, in the order in which they were mounted. Their names begin
// with those of the directories, even if these lead through symbolic links, which the kernel's list does not have.
func At(dirs ...string) ([]string, error) {
	infos, err := list()
	if err != nil {
		return nil, err
	}
	all := make([]string, len(infos))
	for i, m := range infos {
		all[i] = m.Mountpoint
	}
	for _, dir := range dirs {
		markHidden(infos, all, resolve(all, dir))
	}
	return at(slices.DeleteFunc(all, func(point string) bool { return point == "" }), dirs), nil
}

// markHidden clears those points below dir that a later mount above dir hides, such as a new disk with a copy of dir.
// Their paths lead elsewhere now, so they can neither be used nor unmounted.
func markHidden(infos []*mountinfo.Info, points []string, dir string) {
	covered := map[int]bool{} // by ID: dir cannot be reached in these mounts
	for _, m := range infos {
		if strings.HasPrefix(dir, m.Mountpoint+"/") {
			covered[m.Parent] = true
		}
	}
	for i, m := range infos {
		if covered[m.Parent] && strings.HasPrefix(m.Mountpoint+"/", dir+"/") {
			covered[m.ID], points[i] = true, ""
		}
	}
}

func at(all, dirs []string) (points []string) {
	resolved := make([]string, len(dirs))
	for i, dir := range dirs {
		resolved[i] = resolve(all, dir)
	}
	for _, point := range all {
		for i, dir := range resolved {
			if rest, ok := strings.CutPrefix(point+"/", strings.TrimSuffix(dir, "/")+"/"); ok {
				points = append(points, filepath.Join(dirs[i], rest))
				break
			}
		}
	}
	return points
}

// resolve resolves the symbolic links in the path of a directory, which may not exist. It does not touch a mount
// point, because a network file system whose server is gone would block.
func resolve(all []string, dir string) string {
	path := filepath.Clean(dir)
	if parent, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
		path = filepath.Join(parent, filepath.Base(path))
	}
	if slices.Contains(all, path) {
		return path
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	return path
}
