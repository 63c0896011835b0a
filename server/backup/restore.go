package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/pki"
	"skiff/store"
	"skiff/store/cluster"
	"skiff/store/fsm"
)

// Contents returns what the archive contains. Its state can be written once.
func (a *Archive) Contents() Contents {
	return Contents{Header: a.Header, Files: a.Files, State: func(w io.Writer) error {
		_, err := io.Copy(w, a)
		return err
	}}
}

// serverFiles are the files of a backup, besides the CAs, that a restore replaces. All others are the users'.
var serverFiles = []string{datadir.TokenFile, datadir.EndedTokensFile, datadir.EncryptionKeyFile, datadir.ClusterFile}

// Replaced returns the state that a restore or a rejoin has moved to the directory dir, like a backup
// without users' files.
func Replaced(dir string) (Contents, error) {
	m, err := datadir.ReadMarker(dir)
	if err != nil {
		return Contents{}, err
	}
	authority, err := pki.ReadHash(datadir.PKI(dir))
	if err != nil {
		return Contents{}, err
	}
	if m == nil || authority == "" {
		return Contents{}, fmt.Errorf("%s is neither a backup nor the replaced state of a server", dir)
	}
	p, err := pki.Open(pki.Config{Dir: datadir.PKI(dir)})
	if err != nil {
		return Contents{}, err
	}
	c := Contents{Header: Header{Node: m.Node, Cluster: m.Store, Authority: authority}}
	if c.Files, err = identityFiles(p); err != nil {
		return Contents{}, err
	}
	for _, name := range serverFiles {
		if err := addFiles(c.Files, dir, name); err != nil {
			return Contents{}, err
		}
	}
	c.State = func(w io.Writer) error { return cluster.WriteStateIn(w, datadir.Store(dir)) }
	return c, nil
}

// Stage writes the CAs, keys and state of a backup to dir, the staged files of a datadir.Replacement,
// and verifies them. It returns the names of the PersistentVolumes in the state. Without c.State, it
// writes no store.
func Stage(dir string, c Contents) (volumes map[string]bool, err error) {
	identities := map[string][]byte{}
	for name, data := range c.Files {
		if !filepath.IsLocal(name) {
			return nil, fmt.Errorf("the archive contains %q, which is outside of the data directory", name)
		}
		if id, ok := strings.CutPrefix(name, identitiesPrefix); ok {
			identities[id] = data
		} else if slices.Contains(serverFiles, name) {
			if err := writeFile(filepath.Join(dir, name), data); err != nil {
				return nil, err
			}
		}
	}
	if err := pki.InstallShared(datadir.PKI(dir), identities); err != nil || c.State == nil {
		return nil, err
	}
	if err := cluster.Seed(datadir.Store(dir), c.State); err != nil {
		return nil, err
	}
	seed, err := os.Open(cluster.SeedFile(datadir.Store(dir)))
	if err != nil {
		return nil, err
	}
	defer seed.Close()
	volumes = map[string]bool{}
	_, err = fsm.ScanState(seed, func(item store.Item) error {
		if name, ok := strings.CutPrefix(item.Key, "persistentvolumes/"); ok {
			volumes[name] = true
		}
		return nil
	})
	return volumes, err
}

// InPlace records in the staged files that they replace the data directory dir, of a box of the same cluster. The other
// servers then give way to the restored one, even if they still work.
func InPlace(staged, dir string) error {
	return cluster.Inherit(datadir.Store(staged), datadir.Store(dir))
}

// RestoreUserFiles writes the users' files of a backup to the data directory dir, if own is set: another box's
// static pods must not run here. It only fills directories that are missing or empty, because the others
// are newer than the backup, and never changes a file. Those that it leaves out, and that differ from
// what is there, go to the directory aside; it returns their names.
func RestoreUserFiles(dir, aside string, files map[string][]byte, own bool) (left []string, err error) {
	free := map[string]bool{}
	for name := range files {
		top, _, _ := strings.Cut(name, "/")
		free[top] = own && isFree(filepath.Join(dir, top))
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if name == ConfigName || strings.HasPrefix(name, identitiesPrefix) || slices.Contains(serverFiles, name) {
			continue
		}
		path := filepath.Join(dir, name)
		if has, err := os.ReadFile(path); err == nil && bytes.Equal(has, files[name]) {
			continue
		}
		if top, _, _ := strings.Cut(name, "/"); free[top] && writeFile(path, files[name]) == nil {
			continue
		}
		if err := writeFile(filepath.Join(aside, name), files[name]); err != nil {
			return left, err
		}
		left = append(left, name)
	}
	return left, nil
}

// isFree reports whether there is nothing at a path, or an empty directory. A link may lead to a disk
// that is not mounted.
func isFree(path string) bool {
	s, err := os.Lstat(path)
	if err != nil || !s.IsDir() {
		return errors.Is(err, fs.ErrNotExist)
	}
	entries, err := os.ReadDir(path)
	return err == nil && len(entries) == 0
}

func writeFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.WriteSync(path, data, 0o600)
}

// RestoreConfig writes the configuration file unless it exists, and reports whether it has. The file can
// have secrets, so `skiff uninstall` must remove it.
func RestoreConfig(d *datadir.Dir, path string, data []byte) (bool, error) {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if err := errors.Join(d.MakeExternal(filepath.Dir(path)), d.AddExternal(path)); err != nil {
		return false, err
	}
	return true, atomicfile.WriteSync(path, data, 0o600)
}

// identityFiles returns the CAs and keys with their names in an archive.
func identityFiles(p *pki.PKI) (map[string][]byte, error) {
	identities, err := p.Shared()
	all := map[string][]byte{}
	for name, data := range identities {
		all[identitiesPrefix+name] = data
	}
	return all, err
}
