package restorer

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"strings"

	"skiff/internal/restic"
)

// Dump writes the content of a file, or a directory as a tar archive with its directories, regular files and symbolic links.
func Dump(ctx context.Context, blobs *restic.Blobs, n *restic.Node, w io.Writer) error {
	d := &dumper{blobs: blobs}
	switch n.Type {
	case restic.File:
		return d.content(ctx, n, w)
	case restic.Dir:
		archive := tar.NewWriter(w)
		if err := d.directory(ctx, archive, n.Subtree, ""); err != nil {
			return err
		}
		return archive.Close()
	}
	return fmt.Errorf("%q is a %s, not a file or a directory", n.Name, n.Type)
}

type dumper struct {
	blobs *restic.Blobs
	buf   restic.Buffer
}

func (d *dumper) content(ctx context.Context, n *restic.Node, w io.Writer) error {
	for _, id := range n.Content {
		data, err := d.blobs.Load(ctx, id, &d.buf)
		if err == nil {
			_, err = w.Write(data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *dumper) directory(ctx context.Context, archive *tar.Writer, tree restic.ID, dir string) error {
	if strings.Count(dir, "/") > restic.MaxDepth {
		return restic.ErrTooDeep
	}
	return d.blobs.EachNode(ctx, tree, func(n *restic.Node) error {
		// Without the setuid bit, because root unpacks what a pod has written.
		h := &tar.Header{Name: dir + n.Name, Mode: int64(n.Mode.Perm()), Uid: int(n.UID), Gid: int(n.GID), ModTime: n.ModTime}
		switch n.Type {
		case restic.File:
			h.Size = n.Size
		case restic.Dir:
			h.Typeflag, h.Name = tar.TypeDir, h.Name+"/"
		case restic.Symlink:
			h.Typeflag, h.Linkname = tar.TypeSymlink, n.LinkTarget
		default:
			return nil
		}
		if err := archive.WriteHeader(h); err != nil {
			return err
		}
		if n.Type == restic.Dir {
			return d.directory(ctx, archive, n.Subtree, h.Name)
		}
		return d.content(ctx, n, archive)
	})
}
