package install

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
)

// binDirs are the usual directories for programs that no package owns, by preference. Some
// distributions have a read-only /usr, and /opt/bin in the PATH.
var binDirs = []string{"/usr/local/bin", "/opt/bin"}

// program is the executable on its way to its directory.
type program struct {
	// path is where it will be, on the box.
	path string
	// unchanged is set if it is there already.
	unchanged bool
}

// backup is the name of the version before, until the new one is ready, and copied that of the new
// one until it is complete. Both are hidden and in the same directory, so that they can be renamed.
func (p *program) backup() string { return path.Join(path.Dir(p.path), ".skiff.before") }
func (p *program) copied() string { return path.Join(path.Dir(p.path), ".skiff.new") }

// choose decides where the program will be. An upgrade leaves it where it is.
func (p *program) choose(i *installation) error {
	dirs := binDirs
	if i.before != nil {
		dirs = []string{path.Dir(i.before.Program)}
	}
	if i.BinDir != "" {
		if i.before != nil && i.BinDir != dirs[0] {
			return fmt.Errorf("skiff is in %s: leave out --bin-dir, because an installation cannot be moved", dirs[0])
		}
		dirs = []string{i.BinDir}
	}
	source, err := os.Stat(i.Executable)
	if err != nil {
		return err
	}
	var refused error
	for _, dir := range dirs {
		err := writable(i.path(dir), source.Size())
		if err == nil {
			if refused != nil {
				i.show.Note(fmt.Sprintf("%v; using %s", refused, dir))
			}
			p.path = path.Join(dir, "skiff")
			p.unchanged, err = sameContent(i.Executable, i.path(p.path))
			return err
		}
		readOnly := errors.Is(err, errReadOnly)
		if refused != nil {
			err = fmt.Errorf("%w, %w", refused, err)
		}
		refused = err
		if !readOnly {
			break
		}
	}
	return fmt.Errorf("%w; choose another directory with --bin-dir", refused)
}

var errReadOnly = errors.New("read-only")

// writable returns an error if a file of size bytes cannot be created in a directory, or in its
// nearest parent that exists.
func writable(dir string, size int64) error {
	for !exists(dir) {
		dir = filepath.Dir(dir)
	}
	// Only an attempt shows all reasons, such as a file attribute or a security module.
	f, err := os.CreateTemp(dir, ".skiff.*")
	if errors.Is(err, unix.EROFS) || errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%s is %w", dir, errReadOnly)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(f.Close(), os.Remove(f.Name())); err != nil {
		return err
	}
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if free := int64(s.Bavail) * int64(s.Bsize); free < size {
		return fmt.Errorf("%s has %d MiB free, but skiff needs %d MiB: free some space", dir, free>>20, size>>20+1)
	}
	return nil
}

// sameContent reports whether two files have the same content. b may not exist.
func sameContent(a, b string) (bool, error) {
	x, err := os.Open(a)
	if err != nil {
		return false, err
	}
	defer x.Close()
	y, err := os.Open(b)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer y.Close()
	xs, errX := x.Stat()
	ys, errY := y.Stat()
	if err := errors.Join(errX, errY); err != nil || os.SameFile(xs, ys) || xs.Size() != ys.Size() {
		return err == nil && os.SameFile(xs, ys), err
	}
	p, q := make([]byte, 1<<20), make([]byte, 1<<20)
	for {
		n, errX := io.ReadFull(x, p)
		m, errY := io.ReadFull(y, q)
		switch {
		case n != m || !bytes.Equal(p[:n], q[:m]):
			return false, nil
		case errX == io.EOF || errX == io.ErrUnexpectedEOF:
			return true, nil
		case errX != nil || errY != nil:
			return false, errors.Join(errX, errY)
		}
	}
}

// copyProgram writes the new program next to the old one.
func (i *installation) copyProgram(context.Context) error {
	if i.program.unchanged {
		return nil
	}
	if err := os.MkdirAll(i.path(path.Dir(i.program.path)), 0o755); err != nil {
		return err
	}
	from, err := os.Open(i.Executable)
	if err != nil {
		return err
	}
	defer from.Close()
	return atomicfile.WriteStream(i.path(i.program.copied()), 0o755, func(to io.Writer) error {
		_, err := io.Copy(to, from)
		return err
	})
}

func (i *installation) removeCopy(context.Context) error {
	return atomicfile.Remove(i.path(i.program.copied()))
}

// replaceProgram replaces the program atomically. The version before gets a second name first.
func (i *installation) replaceProgram(context.Context) error {
	if i.program.unchanged {
		return nil
	}
	target, backup := i.path(i.program.path), i.path(i.program.backup())
	if err := atomicfile.Remove(backup); err != nil { // of an installation that was killed
		return err
	}
	if err := os.Link(target, backup); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Rename(i.path(i.program.copied()), target); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(target))
}

func (i *installation) restoreProgram(context.Context) error {
	err := os.Rename(i.path(i.program.backup()), i.path(i.program.path))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // there was no program, or it was not replaced
	}
	return err
}

func (i *installation) removeBackup(context.Context) error {
	return atomicfile.Remove(i.path(i.program.backup()))
}
