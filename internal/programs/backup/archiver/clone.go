package archiver

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"skiff/internal/restic"
)

// Up to maxClones files from minClone bytes on are cloned. Others are read about as fast.
const minClone, maxClones = 64 << 10, 2000

// clone is an instant copy of a file, whose node still lacks its content.
type clone struct {
	source
	old []restic.ID
}

// HasReflinks reports whether the file system with dir can make instant copies of files, as XFS, Btrfs and ZFS can.
func HasReflinks(dir string) bool {
	f, err := restic.TempFile(dir)
	if err != nil {
		return false
	}
	defer f.Close()
	copied, err := reflink(f, dir)
	return err == nil && copied.Close() == nil
}

func reflink(f *os.File, dir string) (*os.File, error) {
	copied, err := restic.TempFile(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlFileClone(int(copied.Fd()), int(f.Fd())); err != nil {
		return nil, errors.Join(err, copied.Close())
	}
	return copied, nil
}

func (a *Archiver) tryClone(f *os.File, size int64, old []restic.ID, path []string) bool {
	if a.CloneDir == "" || size < minClone || len(a.clones) == maxClones {
		return false
	}
	copied, err := reflink(f, a.CloneDir)
	if err == nil {
		a.clones = append(a.clones, clone{source{copied, slices.Clone(path)}, old})
	}
	return err == nil
}

// Complete reads the instant copies that the last pass has made, and returns its tree with their content.
func (a *Archiver) Complete(ctx context.Context, tree restic.ID) (_ restic.ID, _ Totals, err error) {
	if len(a.clones) > 0 {
		if err = a.w.Flush(); err == nil {
			tree, err = a.complete(ctx, tree, nil)
		}
	}
	if err == nil && len(a.clones) > 0 {
		err = failure(a.clones[0].path, errors.New("it has moved"))
	}
	return tree, a.totals, err
}

// complete rewrites the tree at a path. The clones are in the order in which it gets to them.
func (a *Archiver) complete(ctx context.Context, id restic.ID, path []string) (restic.ID, error) {
	tree := a.w.NewTree()
	if err := a.w.EachNode(ctx, id, func(n *restic.Node) (err error) {
		switch path := append(path, n.Name); {
		case len(a.clones) == 0 || len(a.clones[0].path) < len(path) || !slices.Equal(a.clones[0].path[:len(path)], path):
		case n.Type == restic.Dir:
			n.Subtree, err = a.complete(ctx, n.Subtree, path)
		default:
			c := a.clones[0]
			a.clones, err = a.clones[1:], errors.Join(a.content(ctx, c.source, n, c.old), c.Close())
		}
		return cmp.Or(err, tree.Add(*n))
	}); err != nil {
		return restic.ID{}, err
	}
	return tree.Save()
}
