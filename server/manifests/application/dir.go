package application

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"skiff/internal/files/dirwatch"
	"skiff/internal/files/paths"
	"skiff/internal/files/podfile"
	"skiff/internal/protocol/compose"
)

// ErrBeingWritten means that a process has an input open for writing.
var ErrBeingWritten = errors.New("is being written")

// Dir reads the inputs of an application: its Compose files, and the files that they name.
type Dir struct {
	// Path is absolute, and has no links.
	Path string
	// Guarded means that containers may have written to the inputs, so that no link is followed.
	Guarded bool
}

// Name returns the relative path of a file in the directory, and the absolute one of others.
func (d Dir) Name(path string) string {
	if name, err := filepath.Rel(d.Path, path); err == nil && filepath.IsLocal(name) {
		return name
	}
	return path
}

func (d Dir) join(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(d.Path, name)
}

// Covers reports whether a name is one of dirs, or is in one of them. All are results of Dir.Name.
func Covers(dirs []string, name string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return paths.Within(name, dir) })
}

type input struct {
	content []byte
	// target is the Name of the file that was read, after links.
	target string
	err    error
}

// read only follows the links that no container can have made: those at the top of the folder, and outside of it.
func (d Dir) read(name string) input {
	f, err := podfile.Open(d.join(name))
	if _, there := os.Lstat(d.join(name)); errors.Is(err, fs.ErrNotExist) && there == nil {
		err = errors.New("it is a broken symbolic link")
	}
	if err != nil {
		return input{err: err}
	}
	defer f.Close()
	target, err := os.Readlink("/proc/self/fd/" + strconv.Itoa(int(f.Fd())))
	trusted := !d.Guarded && (filepath.IsAbs(name) || filepath.Dir(name) == ".")
	switch {
	case err != nil:
		return input{err: err}
	case target != d.join(name) && !trusted:
		return input{err: errors.New("it is behind a symbolic link, which a container may have made: replace the link by the file")}
	case dirwatch.BeingWritten(f):
		return input{err: ErrBeingWritten}
	}
	content, err := io.ReadAll(io.LimitReader(f, compose.MaxFileSize+1))
	if len(content) > compose.MaxFileSize {
		return input{err: podfile.ErrTooLarge}
	}
	return input{content, d.Name(target), err}
}

// readAll reads the inputs that every project can have, and further ones.
func (d Dir) readAll(further []string) map[string]input {
	names := append(compose.FileNames(), ".env")
	for _, name := range compose.FileNames() {
		names = append(names, strings.Replace(name, ".", ".override.", 1))
	}
	all := map[string]input{}
	for _, name := range append(names, further...) {
		all[name] = d.read(name)
	}
	return all
}

// Sum returns a hash of the inputs, given fileset.App.Inputs. The error is ErrBeingWritten, or nil.
func (d Dir) Sum(further []string) (string, error) {
	all := d.readAll(further)
	for _, in := range all {
		if errors.Is(in.err, ErrBeingWritten) {
			return "", in.err
		}
	}
	return sumOf(all), nil
}

// Sync writes inputs to the disk. Otherwise, a power cut could bring their old content back, which would look like a change.
func (d Dir) Sync(files map[string][]byte) {
	for name := range files {
		if f, err := podfile.Open(d.join(name)); err == nil {
			_ = f.Sync() // not all file systems can do this
			f.Close()
		}
	}
}

func sumOf(all map[string]input) string {
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if in := all[name]; !errors.Is(in.err, fs.ErrNotExist) {
			fmt.Fprintf(hash, "%q %t %x\n", name, in.err == nil, sha256.Sum256(in.content))
		}
	}
	return fmt.Sprintf("%x", hash.Sum(nil))
}
