package programs

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"k8s.io/apimachinery/pkg/util/version"

	"skiff/internal/files/rmtree"
)

// Stage ensures that the named executables exist in a subdirectory of binDir for this build, and
// returns that directory. For a file that has not changed since it was verified, this costs one
// stat. Any other file is hashed, and replaced if it differs from the embedded one. Files are
// replaced atomically, so several processes may call Stage in parallel.
//
// Stage does not sync the files, which on an SD card would take longer than the rest of the first
// start. If a power failure damages them, their hashes do not match; see verifiedFiles.
func Stage(binDir string, names ...string) (string, error) {
	return builtin.stage(binDir, names...)
}

// OnDemand returns a function that stages an executable in a data directory, and returns its path.
func OnDemand(dataDir, name string) func() (string, error) {
	return func() (string, error) {
		dir, err := Stage(filepath.Join(dataDir, "bin"), name)
		return filepath.Join(dir, name), err
	}
}

func (s *source) stage(binDir string, names ...string) (string, error) {
	m, err := s.manifest()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(binDir, m.id)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	if err := CheckExec(binDir); err != nil {
		return "", err
	}
	rec := loadVerified(dir)
	// One at a time: the rest of a first start needs the other CPUs, and each takes about 10 MB, see decompress.
	for _, name := range names {
		e, err := m.find(name)
		if err != nil {
			return "", err
		}
		if e.Path != "" {
			err = link(dir, e)
		} else if !rec.isVerified(e) {
			err = s.stageOne(dir, e, rec)
		}
		if err != nil {
			return "", err
		}
	}
	return dir, rec.save()
}

func (s *source) stageOne(dir string, e Entry, rec *verifiedFiles) error {
	if !intact(filepath.Join(dir, e.Name), e) {
		if err := s.extract(dir, e); err != nil {
			return fmt.Errorf("extract %s to %s: %w", e.Name, dir, err)
		}
	}
	return rec.add(e)
}

// oldestRunc is the first version that does not open a container's user database, which can be any kind of file.
var oldestRunc = version.MajorMinor(1, 3)

// checkRunc returns an error unless the runc at path can confine containers.
func checkRunc(path string) error {
	out, err := exec.Command(path, "--version").Output()
	if err != nil {
		return err
	}
	first, rest, _ := strings.Cut(string(out), "\n")
	if v, err := version.ParseGeneric(strings.TrimPrefix(first, "runc version ")); err != nil || v.LessThan(oldestRunc) {
		return fmt.Errorf("%s is %q", path, first)
	}
	if !strings.Contains(rest, "libseccomp:") {
		return fmt.Errorf("%s was built without seccomp", path)
	}
	return nil
}

// link makes the system's runc appear among the embedded executables. Its path is part of the ID of dir.
func link(dir string, e Entry) error {
	if err := checkRunc(e.Path); err != nil {
		return fmt.Errorf("this skiff needs the system's runc, version %s or later with seccomp: %w", oldestRunc, err)
	}
	if err := os.Symlink(e.Path, filepath.Join(dir, e.Name)); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// intact reports whether the file at path matches e.
func intact(path string, e Entry) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.Size() != e.Size || info.Mode().Perm()&0o111 == 0 {
		return false
	}
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return false
	}
	return hex.EncodeToString(h.Sum(nil)) == e.SHA256
}

// extract writes the executable to a temporary file and renames it, so that other processes never
// see an incomplete file.
func (s *source) extract(dir string, e Entry) (err error) {
	tmp, err := os.CreateTemp(dir, "."+e.Name+"-")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			tmp.Close()
			os.Remove(tmp.Name())
		}
	}()
	sum, err := s.copyTo(tmp, e)
	if err != nil {
		return err
	}
	if sum != e.SHA256 {
		return fmt.Errorf("embedded %s is damaged: hash %s, expected %s", e.Stored, sum, e.SHA256)
	}
	if err := errors.Join(tmp.Chmod(0o755), tmp.Close()); err != nil {
		return err
	}
	return os.Rename(tmp.Name(), filepath.Join(dir, e.Name))
}

// copyTo decompresses the executable into w and returns its hash.
func (s *source) copyTo(w io.Writer, e Entry) (string, error) {
	src, err := s.files.Open(e.Stored)
	if err != nil {
		return "", err
	}
	defer src.Close()
	h := sha256.New()
	if err := decompress(io.MultiWriter(w, h), src, e.Size); err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

// Prune removes the directories of other builds in binDir, except for those in use: containers that
// were started by an earlier version need its shim and runc until they exit.
func Prune(binDir, current string, inUse func(dir string) bool) error {
	entries, err := os.ReadDir(binDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range entries {
		dir := filepath.Join(binDir, e.Name())
		if !e.IsDir() || !isBuild(dir) || dir == current || inUse(dir) {
			continue
		}
		errs = append(errs, rmtree.Remove(dir))
	}
	return errors.Join(errs...)
}

// isBuild reports whether Stage has made a directory. The user may have others in binDir.
func isBuild(dir string) bool {
	id, err := hex.DecodeString(filepath.Base(dir))
	if err != nil || len(id) != idSize {
		return false
	}
	_, err = os.Lstat(filepath.Join(dir, recordFile))
	return err == nil
}

func inode(info os.FileInfo) (ino uint64, ctime int64) {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Ino, st.Ctim.Nano()
	}
	return 0, 0
}
