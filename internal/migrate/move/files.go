package move

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
)

// Copy is a file of k3s that was copied to a path that did not exist.
type Copy struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Sum is the result of the function Sum for the copy, "" until that exists.
	Sum string `json:"sum,omitempty"`
}

// Sum returns a hash that tells whether a file was edited. Of an archive of images, it only reads the beginning.
func Sum(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, io.LimitReader(f, 32<<20)); err != nil {
		return ""
	}
	return hex.EncodeToString(h.Sum(nil))
}

// removeCopies removes the copies, except for those that the user has edited.
func (m *Migration) removeCopies(context.Context) error {
	var errs []error
	for _, c := range m.Journal.Copies {
		if c.Sum != "" && exists(c.To) && Sum(c.To) != c.Sum {
			m.Show.Note(c.To + " stays, because it was changed; k3s uses " + c.From)
			continue
		}
		errs = append(errs, atomicfile.Remove(c.To))
		for dir := filepath.Dir(c.To); unix.Rmdir(dir) == nil; { // as long as they are empty
			dir = filepath.Dir(dir)
		}
	}
	return errors.Join(errs...)
}

// exists reports whether there is anything at a path, even if it cannot be read.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// makeDir is like os.MkdirAll, but survives a power cut.
func makeDir(dir string, mode fs.FileMode) error {
	if exists(dir) {
		return nil
	}
	if err := makeDir(filepath.Dir(dir), mode); err != nil {
		return err
	}
	if err := os.Mkdir(dir, mode); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(dir))
}

// rename renames durably, and never replaces anything.
func rename(from, to string) error {
	if exists(to) {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: fs.ErrExist}
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(atomicfile.SyncDir(filepath.Dir(to)), atomicfile.SyncDir(filepath.Dir(from)))
}
