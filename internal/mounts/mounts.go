// Package mounts lists mount points, and notices disks that are missing.
//
//	err := mounts.CheckPresent("/mnt/ssd/skiff")	// before anything is written there
//	points, err := mounts.At("/var/lib/skiff")	// /var/lib/skiff/pods/…/volumes/…
package mounts

import (
	"path/filepath"
	"slices"
	"strings"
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
	return at(all, dirs), nil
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
