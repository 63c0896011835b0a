package volume

import (
	"context"
	"io/fs"
	"strconv"
	"sync/atomic"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"skiff/internal/files/dirwalk"
)

// FSGroup returns the group that the files in the pod's volumes belong to, nil if the pod has none.
func FSGroup(pod *corev1.Pod) *int64 {
	if sc := pod.Spec.SecurityContext; sc != nil {
		return sc.FSGroup
	}
	return nil
}

func policy(pod *corev1.Pod) corev1.PodFSGroupChangePolicy {
	if sc := pod.Spec.SecurityContext; sc != nil && sc.FSGroupChangePolicy != nil {
		return *sc.FSGroupChangePolicy
	}
	return corev1.FSGroupChangeAlways
}

// setVolumeOwnership gives a small directory that no pod can write to yet to a group, which may be nil.
func setVolumeOwnership(dir string, group *int64, readOnly bool) error {
	if group == nil {
		return nil
	}
	return newOwnership(*group, readOnly).change(context.Background(), dir, corev1.FSGroupChangeAlways)
}

// ownership is the group that files get, and the permissions that they get in addition to theirs.
type ownership struct {
	group     int
	file, dir uint32
	// visited counts the files.
	visited atomic.Int64
	// refused is the first error for a file that could not be changed.
	refused error
}

// newOwnership makes files readable for the group, and also writable unless readOnly is set. New files inherit the group.
func newOwnership(group int64, readOnly bool) *ownership {
	if readOnly {
		return &ownership{group: int(group), file: 0o440, dir: 0o550 | unix.S_ISGID}
	}
	return &ownership{group: int(group), file: 0o660, dir: 0o770 | unix.S_ISGID}
}

// change changes dir and everything below it. As in upstream, it is no error if a file cannot be changed: some file
// systems have no owners, and some servers do not trust root.
//
// Other pods may use the volume at the same time, so it never follows their symbolic links.
func (o *ownership) change(ctx context.Context, dir string, policy corev1.PodFSGroupChangePolicy) error {
	if policy == corev1.FSGroupChangeOnRootMismatch {
		var st unix.Stat_t
		if err := unix.Stat(dir, &st); err == nil && o.matches(&st) {
			return nil
		}
	}
	err := dirwalk.Walk(dir, func(at int, name string, st *unix.Stat_t) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if o.visited.Add(1); o.matches(st) {
			return nil
		}
		return o.apply(at, name, unix.O_NOFOLLOW)
	})
	if err != nil {
		return err
	}
	// dir comes last: with OnRootMismatch, it says that everything below it has been changed.
	return o.apply(unix.AT_FDCWD, dir, 0)
}

func (o *ownership) matches(st *unix.Stat_t) bool {
	want := o.permissions(st)
	return st.Gid == uint32(o.group) && st.Mode&want == want
}

func (o *ownership) permissions(st *unix.Stat_t) uint32 {
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		return o.dir
	case unix.S_IFLNK:
		return 0
	}
	return o.file
}

// apply changes a file in the directory at.
func (o *ownership) apply(at int, name string, flags int) error {
	fd, err := unix.Openat(at, name, unix.O_PATH|unix.O_CLOEXEC|flags, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: name, Err: err}
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return &fs.PathError{Op: "stat", Path: name, Err: err}
	}
	if o.matches(&st) {
		return nil
	}
	if err := unix.Fchownat(fd, "", -1, o.group, unix.AT_EMPTY_PATH); err != nil {
		o.refuse("chown", name, err)
	}
	// A file that was opened with O_PATH has no other way to change its mode.
	if want := o.permissions(&st); want != 0 {
		if err := unix.Chmod("/proc/self/fd/"+strconv.Itoa(fd), st.Mode&0o7777|want); err != nil {
			o.refuse("chmod", name, err)
		}
	}
	return nil
}

func (o *ownership) refuse(op, name string, err error) {
	if o.refused == nil {
		o.refused = &fs.PathError{Op: op, Path: name, Err: err}
	}
}

// fsUser returns the user that all containers of the pod run as, nil if they differ or it is
// unknown. This user owns the pod's token files.
func fsUser(pod *corev1.Pod) *int64 {
	var user *int64
	first := true
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			var u *int64
			if sc := list[i].SecurityContext; sc != nil {
				u = sc.RunAsUser
			}
			if u == nil && pod.Spec.SecurityContext != nil {
				u = pod.Spec.SecurityContext.RunAsUser
			}
			if u == nil || !first && *u != *user {
				return nil
			}
			user, first = u, false
		}
	}
	return user
}
