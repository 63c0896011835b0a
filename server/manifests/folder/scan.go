package folder

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"skiff/internal/files/datadir"
	"skiff/internal/files/dirwatch"
	"skiff/server/manifests/fileset"
)

const (
	// MaxFile is the maximum size of a file, which is also Helm's limit for archives. The largest known
	// manifests, operators with all of their custom resource definitions, have a quarter of it.
	MaxFile = 16 << 20
	// maxEntries limits a scan, because a link may lead anywhere.
	maxEntries = 20_000
	// beingWritten is the problem of a file that a process has open for writing.
	beingWritten = "is being written"
)

// roots are the folders in a data directory.
var roots = []string{datadir.ManifestsDir, datadir.StaticDir}

// scan is what the folders contain. All names are relative to the data directory.
type scan struct {
	dataDir string
	// memory has the folders and the inputs of applications, as far as they are known.
	memory memory
	files  map[string]localFile
	apps   map[string]appDir
	dirs   map[string]dirID
	// skipped contains the base names for which there is a file NAME.skip.
	skipped map[string]bool
	// broken says why folders cannot be read.
	broken map[string]string
	// watch contains the directories in which a change may matter. links means that there may be others.
	watch   map[string]bool
	links   bool
	entries int
}

// localFile is a server's copy of a file.
type localFile struct {
	sum string
	// problem says why it cannot be read.
	problem string
	// inputs are the fileset.App.Inputs that the sum of an application covers, separated by NULs.
	inputs   string
	size     int64
	written  stamp
	modified unix.Timespec // of the inode, which no program can set back
}

// stamp changes when a file is written or replaced.
type stamp struct {
	inode uint64
	time  unix.Timespec
}

// dirID tells a directory from another one at the same path, such as the mount point of its disk, or a copy.
// Device numbers would change with a reboot. It is zero for a directory that cannot be read.
type dirID struct {
	Inode uint64 `json:"inode"`
	Birth int64  `json:"birth,omitempty"`
	// Target is where the last link on the way to it leads.
	Target string `json:"target,omitempty"`
}

// scanFolders reads the folders. It takes the sums of unchanged files from the last scan, which may be nil.
func scanFolders(dataDir string, m memory, last *scan) *scan {
	s := &scan{
		dataDir: dataDir, memory: m, apps: map[string]appDir{}, files: map[string]localFile{}, dirs: map[string]dirID{},
		skipped: map[string]bool{}, broken: map[string]string{}, watch: map[string]bool{},
	}
	if last == nil {
		last = &scan{}
	}
	for _, root := range roots {
		s.entries = 0
		if _, err := os.Lstat(s.path(root)); !errors.Is(err, fs.ErrNotExist) {
			s.addDir(root, "", nil, last)
		}
	}
	maps.DeleteFunc(s.files, func(name string, _ localFile) bool { return s.skips(name) })
	return s
}

func (s *scan) path(name string) string { return filepath.Join(s.dataDir, name) }

// skips reports whether a manifest is to be ignored. As in k3s, NAME.skip applies to all subfolders, but an
// application has its own.
func (s *scan) skips(name string) bool {
	if fileset.IsApplication(name) {
		return s.apps[path.Dir(name)].skipped
	}
	return isManifest(name) && s.skipped[path.Base(name)]
}

func (s *scan) equal(o *scan) bool {
	return maps.Equal(s.files, o.files) && maps.Equal(s.apps, o.apps) && maps.Equal(s.dirs, o.dirs) && maps.Equal(s.skipped, o.skipped) && maps.Equal(s.broken, o.broken)
}

// addDir adds a directory. parents are those through which it was reached.
func (s *scan) addDir(dir, target string, parents []fs.FileInfo, last *scan) {
	s.dirs[dir] = dirID{}
	info, err := os.Stat(s.path(dir))
	if err == nil && slices.ContainsFunc(parents, func(p fs.FileInfo) bool { return os.SameFile(p, info) }) {
		err = errors.New("is a symbolic link to a folder that contains it")
	}
	var entries []fs.DirEntry
	isApp := false
	if err == nil {
		isApp, err = s.addApp(dir)
	}
	if err == nil && !isApp {
		entries, err = os.ReadDir(s.path(dir))
	}
	if s.entries += len(entries); err == nil && s.entries > maxEntries {
		err = fmt.Errorf("has more than %d files, together with the other folders", maxEntries)
	}
	if err != nil {
		s.broken[dir] = explain(err)
		return
	}
	if _, err := os.Readlink(s.path(dir)); err == nil {
		target, _ = filepath.EvalSymlinks(s.path(dir))
		s.links = true
	}
	if s.dirs[dir] = identify(s.path(dir), target); !s.apps[dir].Guarded { // there, containers would keep the server busy
		s.watch[s.path(dir)] = true
	}
	for _, e := range entries {
		name := dir + "/" + e.Name()
		switch skipped, skips := strings.CutSuffix(e.Name(), ".skip"); {
		case strings.HasPrefix(e.Name(), "."): // unfinished files of rsync and editors, and .git
		case skips && isManifest(name):
			s.skipped[skipped] = true
		case s.isDir(name, e):
			s.addDir(name, target, append(parents, info), last)
		case !isManifest(name) || hasManifestExtension(name):
			s.addFile(name, last.files[name])
		}
	}
}

// isDir reports whether an entry is a directory, or a broken link that may be meant for one.
func (s *scan) isDir(name string, e fs.DirEntry) bool {
	if e.Type()&fs.ModeSymlink == 0 {
		return e.IsDir()
	}
	s.links = true
	if target, err := filepath.EvalSymlinks(s.path(name)); err == nil {
		s.watch[filepath.Dir(target)] = true
	}
	info, err := os.Stat(s.path(name))
	if err != nil {
		return !hasManifestExtension(name) && path.Ext(name) != ".tgz"
	}
	return info.IsDir()
}

func identify(dir, target string) dirID {
	var x unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_INO|unix.STATX_BTIME, &x) == nil && x.Mask&unix.STATX_BTIME != 0 {
		return dirID{x.Ino, x.Btime.Sec*1e9 + int64(x.Btime.Nsec), target}
	}
	var st unix.Stat_t
	_ = unix.Stat(dir, &st) // a directory without an inode is never the same
	return dirID{Inode: st.Ino, Target: target}
}

func isManifest(name string) bool { return strings.HasPrefix(name, fileset.Manifests) }

func hasManifestExtension(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(path.Ext(name)))
}

func (s *scan) addFile(name string, last localFile) {
	f, err := readFile(s.path(name), last)
	if !utf8.ValidString(name) {
		err = errors.New("has a name that is not valid UTF-8")
	}
	if err != nil {
		if _, gone := os.Lstat(s.path(name)); errors.Is(gone, fs.ErrNotExist) {
			return // removed in the meantime
		}
		f = localFile{problem: explain(err)}
	}
	s.files[name] = f
}

func explain(err error) string {
	if errors.Is(err, fs.ErrNotExist) {
		return "is a broken symbolic link"
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	return err.Error()
}

// open opens a file for reading. Without O_NONBLOCK, a named pipe would block.
func open(path string) (*os.File, error) { return os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) }

func stat(path string) (localFile, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return localFile{}, err
	}
	if st.Mode&unix.S_IFMT != unix.S_IFREG {
		return localFile{}, errors.New("is not a regular file")
	}
	return localFile{size: st.Size, written: stamp{st.Ino, st.Mtim}, modified: st.Ctim}, nil
}

func readFile(path string, last localFile) (localFile, error) {
	before, err := stat(path)
	sum := last.sum
	switch last.sum = ""; {
	case err != nil:
		return before, err
	case before.size > MaxFile:
		return before, fmt.Errorf("is larger than %d MiB; split it", MaxFile>>20)
	case before == last:
		before.sum = sum
		return before, nil
	}
	f, err := open(path)
	if err != nil {
		return before, err
	}
	defer f.Close()
	if dirwatch.BeingWritten(f) {
		return before, errors.New(beingWritten)
	}
	hash := sha256.New()
	if _, err := io.Copy(hash, io.LimitReader(f, MaxFile)); err != nil {
		return before, err
	}
	if after, _ := stat(path); after != before || dirwatch.BeingWritten(f) {
		return before, errors.New(beingWritten)
	}
	before.sum = hex.EncodeToString(hash.Sum(nil))
	return before, nil
}

// emptied reports whether the nearest existing folder of a missing file has no files at all.
func (s *scan) emptied(name string) bool {
	dir := path.Dir(name)
	for ; dir != "."; dir = path.Dir(dir) {
		if _, exists := s.dirs[dir]; exists {
			break
		}
	}
	for other := range s.files {
		if strings.HasPrefix(other, dir+"/") {
			return false
		}
	}
	return !s.apps[dir].occupied
}
