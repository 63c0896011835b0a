package move

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/paths"
	"skiff/internal/files/rmtree"
	"skiff/internal/host/mounts"
)

// Removal is a part of k3s that Finish deletes.
type Removal struct {
	What  string
	Paths []string
}

// Removals returns what is left for Finish to delete. It is an allow list: the datastore, its snapshots, the
// configuration, and all that k3s has not made are not on it.
func (j *Journal) Removals() []Removal {
	k := j.K3s
	var archives, emptyDirs, logs, program []string
	for _, c := range j.Copies {
		if paths.Within(c.From, filepath.Join(k.DataDir, "agent/images")) && exists(c.To) {
			archives = append(archives, c.From)
		}
	}
	kubelet := k.KubeletDir
	for _, v := range j.Moves {
		if v.Kind == Aside && v.From == k.KubeletDir {
			kubelet = v.To
		} else if v.Kind == Aside && filepath.Base(filepath.Dir(v.From)) == "log" {
			logs = append(logs, v.To)
		}
	}
	if paths.Resolve(kubelet) != paths.Resolve(filepath.Join(j.DataDir, "kubelet")) { // the usual path may lead to Skiff's
		emptyDirs = []string{filepath.Join(kubelet, "pods")} // drivers keep their state beside it
	}
	if scripts := k.scripts(); len(scripts) > 0 { // otherwise, they may be a package's
		program = append([]string{k.Program, k.ServiceFile, k.ServiceFile + ".env"}, scripts...)
	}
	if dir := filepath.Join(k.DataDir, "data"); !j.uses(dir) { // the plugins of CNI are links to its programs
		program = append(k.unpacked(), program...)
	}
	all := []Removal{
		{"images, and the files of its containers", append(archives, filepath.Join(k.DataDir, "agent/containerd"))},
		{"emptyDir volumes", emptyDirs},
		{"logs of its pods", logs},
		{"program, service and scripts", program},
	}
	for i := range all {
		all[i].Paths = slices.DeleteFunc(all[i].Paths, func(path string) bool { return !exists(path) || j.uses(path) })
	}
	return slices.DeleteFunc(all, func(r Removal) bool { return len(r.Paths) == 0 })
}

// unpacked returns what k3s has put into its directory "data". With a data directory such as /mnt, the user's files are there too.
func (k K3s) unpacked() (paths []string) {
	own := regexp.MustCompile(`^([0-9a-f]{64}(-tmp)?|current|previous|cni|\.lock)$`)
	entries, _ := os.ReadDir(filepath.Join(k.DataDir, "data")) // it may be gone
	for _, e := range entries {
		if own.MatchString(e.Name()) {
			paths = append(paths, filepath.Join(k.DataDir, "data", e.Name()))
		}
	}
	return paths
}

// uses reports whether a volume is at a path, or below it.
func (j *Journal) uses(path string) bool {
	return slices.ContainsFunc(j.HostPaths, func(used string) bool { return paths.Within(used, path) }) ||
		slices.ContainsFunc(j.Moves, func(v Move) bool { return v.Kind != Aside && paths.Within(v.To, path) })
}

// Finish ends the way back, and deletes the Removals. It can be repeated. skiff is the path of that program. The caller has the Lock.
func (j *Journal) Finish(skiff string) error {
	if err := j.enter(Finishing); err != nil {
		return err
	}
	for _, r := range j.Removals() {
		for _, path := range r.Paths {
			if err := removeTree(path); err != nil {
				return err
			}
		}
	}
	errs := []error{j.K3s.replaceLinks(skiff)}
	_ = unix.Rmdir(filepath.Join(j.K3s.DataDir, "data")) // it stays if it has other files
	for _, v := range j.Moves {
		switch {
		case v.Kind == Aside:
			_ = unix.Rmdir(v.To) // it stays if it has other files
		case v.Kind == Volume && v.isLinked() && !j.uses(v.From):
			errs = append(errs, os.Remove(v.From))
		}
	}
	for _, path := range j.K3s.Guards {
		if exists(path) {
			errs = append(errs, atomicfile.WriteSync(path, []byte(lastGuard), 0o644))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return j.remove()
}

// removeTree removes a directory of k3s, but nothing that is mounted in it. Of a mount point, it removes the contents.
func removeTree(path string) error {
	err := rmtree.Remove(path)
	if points, _ := mounts.At(path); errors.Is(err, unix.EBUSY) && len(points) > 0 {
		return nil
	}
	return err
}

// replaceLinks removes the links to a k3s that is gone. kubectl goes on working.
func (k K3s) replaceLinks(skiff string) (err error) {
	for _, name := range []string{"kubectl", "crictl", "ctr"} {
		path := filepath.Join(filepath.Dir(k.Program), name)
		switch target, _ := os.Readlink(path); {
		case exists(k.Program), target != k.Program && target != filepath.Base(k.Program):
		case name == "kubectl":
			script := "#!/bin/sh\nexec '" + skiff + "' kubectl \"$@\"\n"
			err = errors.Join(err, os.Remove(path), atomicfile.WriteSync(path, []byte(script), 0o755))
		default:
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}
