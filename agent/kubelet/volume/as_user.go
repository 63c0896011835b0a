package volume

import (
	"cmp"
	"errors"
	"runtime"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
)

// owner is a user to whom files can belong.
type owner struct{ uid, gid int }

// userOf returns the user of a container, nil if it is root or depends on the image.
func userOf(pod *corev1.Pod, name string) *owner {
	var uid, gid *int64
	if sc := pod.Spec.SecurityContext; sc != nil {
		uid, gid = sc.RunAsUser, sc.RunAsGroup
	}
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			if sc := list[i].SecurityContext; sc != nil && list[i].Name == name {
				uid, gid = either(sc.RunAsUser, uid), either(sc.RunAsGroup, gid)
			}
		}
	}
	if uid == nil || *uid == 0 {
		return nil
	}
	u := &owner{uid: int(*uid)}
	if gid != nil {
		u.gid = int(*gid)
	}
	return u
}

func either(a, b *int64) *int64 {
	return cmp.Or(a, b)
}

// orAsUser calls f and, if root is not allowed to do that, again with the rights that u has to files. A NAS usually
// treats the root of its clients as a user without rights (root_squash).
func orAsUser(u *owner, f func() error) error {
	err := f()
	if u == nil || !errors.Is(err, unix.EACCES) && !errors.Is(err, unix.EPERM) {
		return err
	}
	done := make(chan error)
	go func() {
		// The IDs belong to the thread, which ends with this goroutine, because it stays locked to it. Unlike setuid,
		// this does not let the user's processes send signals to the thread.
		runtime.LockOSThread()
		err := errors.Join(unix.Setfsgid(u.gid), unix.Setfsuid(u.uid))
		if err == nil {
			err = f()
		}
		done <- err
	}()
	return <-done
}
