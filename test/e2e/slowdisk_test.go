//go:build !386 && !arm

// go-fuse does not support 32-bit platforms.

package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"

	"skiff/test/e2e/host"
)

// TestSlowDisk slows down a server's disk to one second per sync for a while, like a worn memory
// card. Writes wait, but none fails; the node stays Ready, and the server keeps running.
func TestSlowDisk(t *testing.T) {
	chaosRounds(t)
	h := host.New(t, host.Config{})
	d := mountSlow(t, filepath.Join(h.Dir, "disk"), filepath.Join(h.DataDir, "store"))
	h.Start()
	defer uninstallStopped(h)
	all := record(t, h)
	d.sync.Store(int64(time.Second))
	before := all.acknowledged()
	eventually(t, "writes are acknowledged on the slow disk", func() error {
		if all.acknowledged() < before+5*recordingClients {
			return errors.New("they are not")
		}
		return nil
	})
	h.Kubectl("wait", "--for=condition=Ready", "node/box", "--timeout=1s")
	d.sync.Store(0)
	all.check(t)
	signal(t, h, 0) // it is running
	all.allAnswered(t)
}

// TestSlowServer slows down the disk of one of three servers to half a second per sync. If it is a
// follower, the others do not wait for it; if it is the leader, another server soon takes over. No
// write fails, and the slow server keeps running.
func TestSlowServer(t *testing.T) {
	if chaosTime(t) == 0 {
		t.Skip("run it with make chaos-cluster")
	}
	c := newBoxes(t, host.Config{})
	slow := c.servers[2]
	d := mountSlow(t, filepath.Join(slow.Dir, "disk"), filepath.Join(slow.DataDir, "store"))
	c.start(t, "--disable-agent")
	defer uninstallStopped(slow)
	for _, leads := range []bool{true, false} {
		c.lead(t, slow, leads)
		all := record(t, c.servers...)
		d.sync.Store(int64(time.Second / 2))
		before, begin, end := all.acknowledged(), time.Now(), time.After(20*time.Second)
		eventually(t, "a server with a faster disk is the leader", func() error {
			if leader, _ := c.leader(t, c.servers[0]); leader == slow {
				return errors.New("it does not")
			}
			return nil
		})
		t.Logf("a server with a faster disk leads after %v", time.Since(begin))
		<-end
		t.Logf("writes in 20 s, with the slow server as the leader at the beginning (%t): %d", leads, all.acknowledged()-before)
		d.sync.Store(0)
		all.check(t)
		all.allAnswered(t)
		signal(t, slow, 0) // it is running
	}
}

// lead makes a server the leader, or a follower, by killing whichever other server leads. One that is stopped
// hands over to the first of the servers that have caught up, which is never the third of a quiet cluster.
func (c *trio) lead(t *testing.T, h *host.Host, so bool) {
	t.Helper()
	const elections = 40
	for range elections {
		leader, others := c.leader(t, c.servers[0])
		if so == (leader == h) {
			return
		}
		leader.Kill()
		leader.Start("--disable-agent")
		c.awaitServers(t, others[0], allVote)
	}
	t.Fatalf("the server has won none of %d elections", elections)
}

// uninstallStopped stops and uninstalls a server while its disk is still mounted. Otherwise, Skiff would keep its record
// of the missing disk.
func uninstallStopped(h *host.Host) {
	h.Stop()
	h.Skiff("uninstall", "--yes", "--delete-data")
}

// slowDisk is a file system that passes through a directory, with slower syncs.
type slowDisk struct{ sync atomic.Int64 }

// mountSlow mounts a directory at a path until the end of the test.
func mountSlow(t *testing.T, directory, path string) *slowDisk {
	t.Helper()
	if err := errors.Join(os.MkdirAll(directory, 0o700), os.MkdirAll(path, 0o700)); err != nil {
		t.Fatal(err)
	}
	d := &slowDisk{}
	root, err := fs.NewLoopbackRoot(directory)
	if err != nil {
		t.Fatal(err)
	}
	server, err := fs.Mount(path, &slowNode{root.(*fs.LoopbackNode), d}, &fs.Options{
		DirectMountStrict: true, FsName: "skiff-slow", MaxWrite: 1 << 20,
	})
	if err != nil {
		t.Skipf("cannot mount a FUSE file system (needs /dev/fuse): %v", err)
	}
	t.Cleanup(func() {
		// The mount point is the test's, so skiff uninstall would keep it.
		if err := errors.Join(server.Unmount(), os.Remove(path)); err != nil {
			t.Errorf("unmount: %v", err)
		}
	})
	return d
}

type slowNode struct {
	*fs.LoopbackNode
	disk *slowDisk
}

var (
	_ fs.NodeWrapChilder = (*slowNode)(nil)
	_ fs.NodeFsyncer     = (*slowNode)(nil)
)

func (n *slowNode) WrapChild(_ context.Context, child fs.InodeEmbedder) fs.InodeEmbedder {
	return &slowNode{child.(*fs.LoopbackNode), n.disk}
}

func (n *slowNode) Fsync(ctx context.Context, f fs.FileHandle, flags uint32) syscall.Errno {
	time.Sleep(time.Duration(n.disk.sync.Load())) // the delay of the disk
	if f, ok := f.(fs.FileFsyncer); ok {
		return f.Fsync(ctx, flags)
	}
	return fs.OK
}
