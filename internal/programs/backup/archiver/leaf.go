package archiver

import (
	"crypto/sha256"
	"encoding/binary"
	"os"

	"golang.org/x/sys/unix"

	"skiff/internal/restic"
)

// Up to maxLeaves directories with at least minLeaf files are remembered.
const minLeaf, maxLeaves = 8, 30_000

// A fingerprint has what isUnchanged compares, for all files in a directory without subdirectories. With it, a later pass
// need not decode and encode their nodes, which would be most of the time for which pods are frozen.
type fingerprint [16]byte

func (f *fingerprint) add(n *restic.Node) {
	buf := append(make([]byte, 0, 384), f[:]...)
	for _, v := range [...]int64{int64(n.Inode), int64(n.Mode), n.Size, n.ModTime.UnixNano(), n.ChangeTime.UnixNano()} {
		buf = binary.LittleEndian.AppendUint64(buf, uint64(v))
	}
	sum := sha256.Sum256(append(buf, n.Name...))
	*f = fingerprint(sum[:])
}

// skipLeaf reports whether a directory is still as this archiver has saved it in a tree, and then counts its files.
func (a *Archiver) skipLeaf(dir *os.File, names []string, tree restic.ID) bool {
	want, known := a.leaves[tree]
	got, totals := fingerprint{}, a.totals
	for i := 0; known && i < len(names); i++ {
		var st unix.Stat_t
		err := unix.Fstatat(int(dir.Fd()), names[i], &st, unix.AT_SYMLINK_NOFOLLOW)
		n := a.describe(names[i], &st)
		got.add(&n)
		known, totals.Files, totals.Bytes = err == nil && n.Type != restic.Dir && a.isSettled(&n), totals.Files+1, totals.Bytes+n.Size
	}
	if !known || got != want {
		return false
	}
	a.totals = totals
	return true
}
