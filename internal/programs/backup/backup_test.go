package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/internal/programs/backup/archiver"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/restic"
)

// fill gives the volume a file of each kind.
func (f *fixture) fill() {
	f.write("a/b/large", random(1, 5<<20))
	f.write("a/text", bytes.Repeat([]byte("text\n"), 100_000))
	f.write("odd \"\\\n\xff ü", []byte("name"))
	f.sh(`: >empty; mkdir -m 3770 shared c; mkfifo fifo; ln -s /etc/passwd link; ln a/text c/hard; echo x >setuid
		truncate -s 9M sparse; echo middle >>sparse; truncate -s 20M sparse; touch -d 1960-01-01 empty
		[ "$(id -u)" != 0 ] || chown -h 1234:5678 setuid link .
		chmod 4755 setuid`)
	if err := unix.Setxattr(f.volume+"/a/text", "user.color", []byte("blue\x00"), 0); !errors.Is(err, unix.ENOTSUP) {
		f.must(err)
	}
}

func TestResticReadsOurs(t *testing.T) {
	needRestic(t)
	f := newFixture(t)
	f.fill()
	for i := range 2500 { // a tree that is compressed as a stream
		f.write(fmt.Sprint("many/", i), fmt.Append(nil, i))
	}
	f.backup()
	first := f.last
	f.sh("rm a/b/large many/1*")
	f.backup()
	f.sh("restic check --read-data")
	f.must(f.repo.Forget(t.Context(), first.ID))
	if h, err := f.maintain(); err != nil || h.Stored > 1<<20 {
		t.Errorf("after pruning: %+v, %v", h, err)
	}
	f.sh("restic check --read-data; restic restore latest --target ../theirs")
	f.equals(f.top + "/theirs/data")
	f.sh("restic prune --max-unused 0")
	f.restores("ours")
}

func TestWeReadRestics(t *testing.T) {
	needRestic(t)
	f := newFixture(t)
	f.fill()
	f.sh("cd ..; rm -r repo; restic init --repository-version 2; restic backup data")
	_, err := restic.FindSecrets(t.Context(), f.repo.Store, 22, "wrong")
	if !errors.Is(err, restic.ErrPassphrase) {
		t.Errorf("with a wrong passphrase: %v", err)
	}
	f.repo.Secrets, err = restic.FindSecrets(t.Context(), f.repo.Store, 22, passphrase)
	f.must(err)
	list, _, err := f.repo.Snapshots(t.Context())
	f.must(err)
	f.last = list[0]
	f.restores("ours")
	if h, err := f.maintain(); err != nil || len(h.Incomplete)+h.DamagedPacks > 0 || h.Read < 5<<20 {
		t.Errorf("verification: %+v, %v", h, err)
	}
}

// TestChanges keeps a copy up to date, as for a standby. Each update is interrupted at first.
func TestChanges(t *testing.T) {
	f := newFixture(t)
	f.fill()
	for _, change := range []string{
		":", "echo x | dd of=a/b/large bs=1k seek=3000 conv=notrunc", "dd if=/dev/zero of=a/b/large bs=1M seek=1 count=1 conv=notrunc",
		"(echo x; cat a/b/large) >new; mv new a/b/large", "truncate -s 2500K a/b/large", "mv c d", "mv a e", "echo more >>d/hard",
		"rm d/hard; echo other >d/hard", "ln e/b/large twin", "rm twin; echo x >>e/b/large", "rm link; mkdir link; echo x >link/passwd",
		"rm -r link; ln -s \"$(printf '\\377')\" link", "rm empty fifo; mkfifo empty; echo x >fifo", "chmod 700 . e/b/large",
		"cp -p fifo ../time; echo y >fifo; touch -r ../time fifo", "rm -r ./*",
	} {
		t.Log(change)
		f.sh(change)
		if r := f.backup(); change != ":" && r.Summary.Added > 3<<20 {
			t.Errorf("%d bytes were sent", r.Summary.Added)
		}
		for n := 0; f.interrupted(n, func() error { _, err := f.tryRestore(f.last.Tree, "copy"); return err }); {
			n += 1 + n/3
		}
		if f.equals(f.top + "/copy"); change == ":" {
			f.sh(`[ "$(du -k ../copy/sparse | cut -f1)" -lt 100 ]`)
		}
	}
}

func TestWritesToMappedFile(t *testing.T) {
	f := newFixture(t)
	var disk unix.Statfs_t
	if f.must(unix.Statfs(f.volume, &disk)); disk.Type == unix.TMPFS_MAGIC {
		t.Skip("tmpfs keeps no times for such writes; set TMPDIR to a directory on a disk")
	}
	f.write("db", make([]byte, 4096))
	file, err := os.OpenFile(f.volume+"/db", os.O_RDWR, 0)
	f.must(err)
	defer file.Close()
	page, err := unix.Mmap(int(file.Fd()), 0, 4096, unix.PROT_WRITE|unix.PROT_READ, unix.MAP_SHARED)
	f.must(err)
	defer unix.Munmap(page)
	for range 3 {
		page[0]++
		f.backup()
		f.restores("copy")
	}
}

// TestHostileVolume replaces files by links and pipes while they are read.
func TestHostileVolume(t *testing.T) {
	f := newFixture(t)
	f.write("../outside/file", []byte("secret"))
	f.sh("mkdir 0; echo x >0/file; echo y >1; ln -s ../outside 2; ln -s ../outside/file 3; mkfifo 4")
	var stop atomic.Bool
	var swapper sync.WaitGroup
	swapper.Go(func() {
		for i := 0; !stop.Load(); i++ {
			_ = unix.Renameat2(0, fmt.Sprint(f.volume, "/", i%5), 0, fmt.Sprint(f.volume, "/", i/5%5), unix.RENAME_EXCHANGE)
		}
	})
	defer swapper.Wait()
	defer stop.Store(true)
	for range 15 {
		f.backup()
	}
	blobs, err := f.repo.Blobs(t.Context(), f.top)
	f.must(err)
	if _, err := blobs.Size(restic.Hash([]byte("secret"))); err == nil {
		t.Error("the backup has a file from outside of the volume")
	}
}

func TestHostileTree(t *testing.T) {
	f := newFixture(t)
	blobs, err := f.repo.Blobs(t.Context(), f.top)
	f.must(err)
	w := blobs.NewWriter(t.Context())
	own := func(n restic.Node) restic.Node {
		n.UID, n.GID, n.Mode = uint32(os.Getuid()), uint32(os.Getgid()), 0o777
		return n
	}
	dir := func(name string, nodes ...restic.Node) restic.Node {
		tree := w.NewTree()
		for _, n := range nodes {
			f.must(tree.Add(own(n)))
		}
		id, err := tree.Save()
		f.must(err, w.Flush())
		return restic.Node{Name: name, Type: restic.Dir, Subtree: id}
	}
	file := func(name string) restic.Node { return restic.Node{Name: name, Type: restic.File} }
	link := restic.Node{Name: "a", Type: restic.Symlink, LinkTarget: f.volume}
	before := f.describe(f.volume)
	for i, c := range []struct {
		valid bool
		nodes []restic.Node
	}{
		{false, []restic.Node{file("../data/x")}}, {false, []restic.Node{dir("..", dir("data", file("x")))}}, {false, []restic.Node{link, dir("a", file("x"))}},
		{true, []restic.Node{link}}, {true, []restic.Node{dir("a", file("x"))}}, {true, []restic.Node{link}}, {true, []restic.Node{file("a")}},
	} {
		if _, err := f.tryRestore(dir("", dir(restic.Root, c.nodes...)).Subtree, "copy"); (err == nil) != c.valid || !maps.Equal(f.describe(f.volume), before) {
			t.Errorf("tree %d: %v, and outside is %v", i, err, f.describe(f.volume))
		}
	}
}

// TestDamage damages each pack and index file. A restore is right or fails, and the next backup repairs the earlier one.
func TestDamage(t *testing.T) {
	f := newFixture(t)
	f.write("a/file", random(1, 600<<10))
	f.backup()
	first := f.last
	for i, file := range strings.Fields(f.sh("cp -a ../repo ../intact; find ../repo/data ../repo/index -type f")) {
		for j, damage := range []string{"rm %s", "truncate -s -1 %s", "echo flip | dd of=%s bs=1 seek=40 conv=notrunc"} {
			t.Logf(damage, file)
			f.sh("rm -r ../repo; cp -a ../intact ../repo; " + fmt.Sprintf(damage, file))
			name, harmless := fmt.Sprint("copy", i, j), strings.Contains(file, "index")
			if _, err := f.tryRestore(first.Tree, name); (err == nil) != harmless || err != nil && !strings.Contains(err.Error(), "damaged") {
				t.Errorf("restore: %v", err)
			}
			if h, err := f.maintain(); err != nil || (len(h.Incomplete) == 0) != harmless {
				t.Errorf("verification: %+v, %v", h, err)
			}
			f.backup()
			if h, err := f.maintain(); err != nil || len(h.Incomplete) > 0 {
				t.Errorf("after the next backup: %+v, %v", h, err)
			}
			f.last = first
			f.restores(name)
		}
	}
}

func TestBackupResumes(t *testing.T) {
	f := newFixture(t)
	f.write("file", random(1, 20<<20))
	if !f.interrupted(4, func() error { _, err := f.tryBackup(); return err }) {
		t.Fatal("the backup has not failed")
	}
	// How much has arrived depends on the repository's random chunker. None of it may be sent again.
	var arrived int64
	_, err := fmt.Sscan(f.sh("cat ../repo/data/*/* | wc -c"), &arrived)
	f.must(err)
	if arrived < 4<<20 {
		t.Fatalf("the first attempt has stored only %d bytes", arrived)
	}
	const overhead = 64 << 10 // trees and the headers of packs
	if r := f.backup(); arrived+r.Summary.Added > 20<<20+overhead {
		t.Errorf("after %d bytes, the second attempt has sent %d", arrived, r.Summary.Added)
	}
	f.restores("copy")
}

func TestInterruptedPrune(t *testing.T) {
	f := newFixture(t)
	for i := range 3 {
		f.write("replaced", random(i, 200<<10))
		f.write(fmt.Sprint("kept", i), random(10+i, 10<<10))
		f.must(f.repo.Forget(t.Context(), f.last.ID))
		f.backup()
	}
	f.sh("cp -a ../repo ../before")
	for n := 0; f.interrupted(n, func() error { _, err := f.maintain(); return err }); n++ {
		f.restores(fmt.Sprint("copy", n))
		if h, err := f.maintain(); err != nil || len(h.Incomplete) > 0 || h.Stored > 300<<10 {
			t.Fatalf("after %d requests: %+v, %v", n, h, err)
		}
		f.sh("rm -r ../repo; cp -a ../before ../repo")
	}
	f.restores("copy")
}

// TestReflinks changes a file as soon as the pods may go on. The backup has it as it was before.
func TestReflinks(t *testing.T) {
	if _, err := exec.LookPath("mkfs.xfs"); err != nil || os.Getuid() != 0 {
		t.Skip("needs root and mkfs.xfs")
	}
	f := newFixture(t)
	f.sh("cd ..; truncate -s 300M image; mkfs.xfs -q -m reflink=1 image; mkdir xfs; mount -o loop image xfs")
	t.Cleanup(func() { f.must(unix.Unmount(f.top+"/xfs", 0)) })
	f.volume = f.top + "/xfs/data"
	content := func(seed int) {
		for i, name := range []string{"a/b/db", "a/wal", "z"} {
			f.write(name, random(seed+i, 1<<20))
		}
	}
	content(0)
	var want map[string]string
	f.pods = func(_ context.Context, request string) backupjob.Quiesced {
		want = f.describe(f.volume)
		content(len(request) * 10)
		return backupjob.Quiesced{}
	}
	dir, err := f.tryRestore(f.backup().Tree, "copy")
	if f.must(err); !archiver.HasReflinks(f.volume) || !maps.Equal(f.describe(dir), want) {
		t.Errorf("got %v, want %v", f.describe(dir), want)
	}
}

// TestLastPass changes one of many files just before the pods are frozen.
func TestLastPass(t *testing.T) {
	f := newFixture(t)
	f.sh("mkdir -p a/b; for i in $(seq 20); do echo x | tee a/$i >a/b/$i; done")
	for _, change := range []string{":", "echo y >a/b/1", "mv a/b/2 a/b/2x", "rm a/b/3", "chmod 600 a/b/4", "cp -p a/b/5 time; echo y >a/b/5; touch -r time a/b/5"} {
		f.pods = func(_ context.Context, request string) backupjob.Quiesced {
			if request == backupjob.Quiesce {
				f.sh(change)
			}
			return backupjob.Quiesced{}
		}
		f.sh("echo >>log")
		f.backup()
		f.restores("copy")
	}
}
