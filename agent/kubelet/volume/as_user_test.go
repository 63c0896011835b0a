//go:build !386 && !arm

// go-fuse does not support 32-bit platforms.

package volume

import (
	"context"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// squashed is a directory on a server that denies root everything.
type squashed struct {
	fs.Inode
	owner uint32
}

var (
	_ fs.NodeLookuper  = (*squashed)(nil)
	_ fs.NodeMkdirer   = (*squashed)(nil)
	_ fs.NodeSetattrer = (*squashed)(nil)
)

func (s *squashed) Lookup(ctx context.Context, name string, _ *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	if caller, _ := fuse.FromContext(ctx); caller.Uid == 0 && name != "new" {
		return nil, syscall.EACCES
	}
	if child := s.GetChild(name); child != nil {
		return child, 0
	}
	return nil, syscall.ENOENT
}

func (s *squashed) Mkdir(ctx context.Context, name string, _ uint32, _ *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	caller, _ := fuse.FromContext(ctx)
	if caller.Uid == 0 {
		return nil, syscall.EACCES
	}
	child := s.NewInode(ctx, &squashed{owner: caller.Uid}, fs.StableAttr{Mode: syscall.S_IFDIR})
	s.AddChild(name, child, true)
	return child, 0
}

func (s *squashed) Setattr(context.Context, fs.FileHandle, *fuse.SetAttrIn, *fuse.AttrOut) syscall.Errno {
	return 0
}

// TestSubPathWithoutRoot checks that containers can use subPaths on a server that denies access to root.
func TestSubPathWithoutRoot(t *testing.T) {
	dir := t.TempDir()
	root := &squashed{}
	server, err := fs.Mount(dir, root, &fs.Options{DirectMountStrict: true, AllowOther: true, FsName: "skiff-squash"})
	if err != nil {
		t.Skipf("cannot mount a FUSE file system (needs root and /dev/fuse): %v", err)
	}
	t.Cleanup(func() {
		if err := server.Unmount(); err != nil {
			t.Error(err)
		}
	})
	root.AddChild("data", root.NewPersistentInode(t.Context(), &squashed{}, fs.StableAttr{Mode: syscall.S_IFDIR}), true)

	pod := &corev1.Pod{Spec: corev1.PodSpec{
		SecurityContext: &corev1.PodSecurityContext{RunAsUser: ptr.To[int64](1000)},
		Containers:      []corev1.Container{{Name: "main"}, {Name: "root", SecurityContext: &corev1.SecurityContext{RunAsUser: ptr.To[int64](0)}}},
	}}
	if fd, err := openWithin(dir, "data", userOf(pod, "main")); err != nil {
		t.Errorf("open a directory of the container's user: %v", err)
	} else {
		unix.Close(fd)
	}
	if _, err := openWithin(dir, "data", userOf(pod, "root")); err != unix.EACCES {
		t.Errorf("a container of root gets %v, want EACCES", err)
	}
	if err := makeWithin(dir, "new", userOf(pod, "main")); err != nil {
		t.Errorf("create a directory: %v", err)
	}
	if child := root.GetChild("new"); child == nil || child.Operations().(*squashed).owner != 1000 {
		t.Error("the new directory does not belong to the container's user")
	}
	if uid, _ := unix.SetfsuidRetUid(-1); uid != 0 {
		t.Errorf("the test continues as user %d", uid)
	}
}
