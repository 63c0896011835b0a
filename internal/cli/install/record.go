package install

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem"
	"skiff/internal/version"
)

// RecordFile is the file that records an installation. It is not in the data directory, because
// that may be on a file system that a reboot clears, as on OpenWrt.
const RecordFile = "/etc/skiff/install.json"

// Record describes an installation, so that the next one upgrades it, and `skiff uninstall` removes
// it.
type Record struct {
	// Version is the version of Skiff that was installed.
	Version string       `json:"version"`
	Role    datadir.Role `json:"role"`
	Program string       `json:"program"`
	DataDir string       `json:"dataDir"`
	// Made are the files and directories that did not exist before, outer ones first.
	Made []string `json:"made"`
	// Written maps files to the SHA-256 hash of what was written, so that changes by users are
	// noticed.
	Written map[string]string `json:"written,omitempty"`
	// Config is the configuration file before the installation, nil if there was none, or it was not
	// changed.
	Config *Original `json:"config,omitempty"`
	// Token is set while the configuration has a join token that an installation has written.
	Token bool `json:"token,omitempty"`
	// Outdated is set if the process that ran during the installation was not restarted.
	Outdated bool `json:"outdated,omitempty"`
	// Source is where the next box can get skiff, zero if that is unknown.
	Source Source `json:"source,omitzero"`

	root string
}

// Source is where an installation comes from, so that other boxes can be installed in the same way.
type Source struct {
	// Script is the URL of install.sh, or ./install.sh for that of an unpacked archive.
	Script string `json:"script,omitempty"`
	// Mirror is the URL of the mirror that install.sh was told to use, "" for none.
	Mirror string `json:"mirror,omitempty"`
}

// ReadRecord returns the record of the installation in root, nil if there is none.
func ReadRecord(root string) (*Record, error) {
	b, err := os.ReadFile(filepath.Join(root, RecordFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r := &Record{root: root}
	if err := json.Unmarshal(b, r); err != nil {
		return nil, fmt.Errorf("%s is damaged, remove it and try again: %w", RecordFile, err)
	}
	return r, nil
}

// Service returns the installed service.
func (r *Record) Service() initsystem.Service {
	return initsystem.Service{Role: r.Role, Program: r.Program, DataDir: r.DataDir}
}

func (r *Record) path(p string) string { return filepath.Join(r.root, p) }

// accepts returns an error if the installation is another one than what is to be installed.
func (r *Record) accepts(role datadir.Role, dataDir string) error {
	if r == nil || r.Role == role {
		return r.CheckDataDir(dataDir)
	}
	if r.DataDir == dataDir {
		return &datadir.RoleError{Dir: dataDir, Is: r.Role, As: role}
	}
	return fmt.Errorf("a skiff %s is already installed with the data directory %s: leave out --data-dir", r.Role, r.DataDir)
}

// owns returns an error if one of the files exists, but was not written by an installation.
func (r *Record) owns(root string, files []initsystem.File) error {
	for _, f := range files {
		if r != nil && slices.Contains(r.Made, f.Path) {
			continue
		}
		b, err := os.ReadFile(filepath.Join(root, f.Path))
		if errors.Is(err, fs.ErrNotExist) || err == nil && string(b) == string(f.Content) {
			continue
		}
		if err != nil {
			return err
		}
		return fmt.Errorf("%s exists, and was not created by `skiff install`: stop that service, remove the file, and try again", f.Path)
	}
	return nil
}

// sameFiles reports whether the files were written by this installation.
func (r *Record) sameFiles(files []initsystem.File) bool {
	return !slices.ContainsFunc(files, func(f initsystem.File) bool { return r.Written[f.Path] != hash(f.Content) })
}

// changedByUser reports whether a file that the installation has written is another one now.
func (r *Record) changedByUser(file string) bool {
	if r == nil || r.Written[file] == "" {
		return false
	}
	b, err := os.ReadFile(r.path(file))
	return err == nil && hash(b) != r.Written[file]
}

func hash(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func (r *Record) write() error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.WriteSync(r.path(RecordFile), append(b, '\n'), 0o600)
}

// writeRecord records what the following steps create, before they do: it is harmless if one of the
// files is never created.
func (i *installation) writeRecord(context.Context) error {
	i.record = Record{
		Version: version.Skiff, Role: i.Role, Program: i.service.Program, DataDir: i.DataDir,
		Written: map[string]string{}, Outdated: i.NoStart && i.outdated, Source: i.Source, root: i.Root,
	}
	paths := []string{RecordFile}
	if !i.packaged {
		paths = append(paths, i.program.path, i.program.backup(), i.program.copied())
	}
	for _, f := range i.files {
		paths = append(paths, f.Path)
		i.record.Written[f.Path] = hash(f.Content)
	}
	paths = append(paths, i.System.Definition(i.service).Logs...)
	if i.before != nil {
		i.record.Made, i.record.Config, i.record.Token = slices.Clone(i.before.Made), i.before.Config, i.before.Token
		i.record.Source = cmp.Or(i.Source, i.before.Source)
	}
	if i.config.text != nil {
		paths = append(paths, ConfigFile)
		i.recordConfig()
	}
	i.record.Made = append(i.record.Made, missing(i.Root, i.record.Made, paths)...)
	if err := os.MkdirAll(i.path(path.Dir(RecordFile)), 0o755); err != nil {
		return err
	}
	return i.record.write()
}

// recordConfig records what the configuration file was before the first change.
func (i *installation) recordConfig() {
	i.record.Written[ConfigFile] = hash(i.config.text)
	i.record.Token = i.record.Token || slices.ContainsFunc(i.Settings, func(s Setting) bool { return slices.Contains(tokenKeys, s.Key) })
	if i.record.Config == nil && !slices.Contains(i.record.Made, ConfigFile) {
		i.record.Config = i.config.before
	}
}

// missing returns the paths and their parents that do not exist and are not known, outer ones first.
func missing(root string, known, paths []string) (list []string) {
	for _, p := range paths {
		var own []string
		for ; !exists(filepath.Join(root, p)) && !slices.Contains(list, p) && !slices.Contains(known, p); p = path.Dir(p) {
			own = append(own, p)
		}
		slices.Reverse(own)
		list = append(list, own...)
	}
	return list
}

// restoreRecord removes everything new that the other steps have left.
func (i *installation) restoreRecord(context.Context) error {
	made := i.record.Made
	if i.before != nil {
		made = made[len(i.before.Made):]
	}
	err := removeMade(i.Root, made, i.System.Definition(i.service).Logs)
	if i.before != nil {
		err = errors.Join(err, i.before.write())
	}
	return err
}

// removeMade removes logs, other files and empty directories that an installation has made.
func removeMade(root string, made, logs []string) error {
	var errs []error
	paths := make([]string, len(made))
	for n, p := range made {
		paths[n] = filepath.Join(root, p)
		if slices.Contains(logs, p) {
			errs = append(errs, os.RemoveAll(paths[n]))
		}
	}
	return errors.Join(append(errs, datadir.RemoveExternal(paths))...)
}
