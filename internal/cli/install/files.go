package install

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"skiff/internal/files/atomicfile"
)

// Original is a file as it was before a change.
type Original struct {
	Mode    fs.FileMode `json:"mode"`
	Content []byte      `json:"content"`
}

// readOriginal returns a small file, nil if it does not exist.
func readOriginal(path string) (*Original, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	s, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	return &Original{s.Mode().Perm(), b}, nil
}

// restore writes the original, or removes the file if there was none.
func (o *Original) restore(path string) error {
	if o == nil {
		return atomicfile.Remove(path)
	}
	return atomicfile.WriteSync(path, o.Content, o.Mode)
}

// writeFile writes a file that survives a power cut, and the directories above it.
func writeFile(path string, content []byte, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.WriteSync(path, content, mode)
}

// exists reports whether there is anything at a path, even if it cannot be read.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
