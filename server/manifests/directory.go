package manifests

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"skiff/internal/dirwatch"
)

// maxFile is the maximum file size. The largest known manifests, operators with all of their custom
// resource definitions, have a quarter of it.
const maxFile = 16 << 20

// errBeingWritten means that a process has the file open for writing.
var errBeingWritten = errors.New("is being written and will be applied afterwards")

// file is a manifest in the directory.
type file struct {
	name string
	// text is nil if the file cannot be read.
	text []byte
	// documents contains the file's objects, unless problem is set.
	documents []document
	// problem is the reason why the file cannot be used. Its last applied objects are kept.
	problem error
}

// isManifest reports whether a file is a manifest, based on its name. Names with a leading dot
// belong to unfinished files, for example from rsync.
func isManifest(name string) bool {
	if strings.HasPrefix(name, ".") {
		return false
	}
	switch filepath.Ext(name) {
	case ".yaml", ".yml", ".json":
		return true
	}
	return false
}

// readDir returns the manifests in the directory, sorted by name. Unreadable files have a
// problem.
func readDir(dir string) ([]file, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var files []file
	for _, e := range entries {
		if !isManifest(e.Name()) {
			continue
		}
		f := file{name: e.Name()}
		data, err := readFile(filepath.Join(dir, e.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			if e.Type()&fs.ModeSymlink == 0 {
				continue // removed in the meantime
			}
			err = errors.New("is a broken symbolic link")
		}
		if err == nil {
			f.documents, err = parse(data)
		}
		f.text, f.problem = data, err
		files = append(files, f)
	}
	return files, nil
}

// readFile returns the content of a file, or errBeingWritten if it is being written.
func readFile(path string) ([]byte, error) {
	// Without O_NONBLOCK, opening a named pipe would block.
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	before, err := f.Stat()
	switch {
	case err != nil:
		return nil, err
	case !before.Mode().IsRegular():
		return nil, errors.New("is not a regular file")
	case before.Size() > maxFile:
		return nil, fmt.Errorf("is larger than %d MiB; split it", maxFile>>20)
	case dirwatch.BeingWritten(f):
		return nil, errBeingWritten
	}
	var data bytes.Buffer
	if _, err := io.Copy(&data, io.LimitReader(f, maxFile)); err != nil {
		return nil, err
	}
	// Writing may have started in the meantime.
	after, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if dirwatch.BeingWritten(f) || after.Size() != before.Size() || !after.ModTime().Equal(before.ModTime()) {
		return nil, errBeingWritten
	}
	return data.Bytes(), nil
}
