package localvolume

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/files/paths"
	"skiff/internal/host/mounts"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
)

// A volume with volumeapi.AnnotationFolder stands for a folder of the user. Its own directory stays empty, and is all that is
// ever deleted or erased. Only pods, backups, clones and restores go to the folder.

// folder returns the folder that the volume stands for, "" if it has its own files.
func (p place) folder() string {
	if v := p.record().Volume; v != nil {
		return volumeapi.FolderOf(v)
	}
	return ""
}

// files returns the directory with the files of a volume.
func (m *Manager) files(p place) (string, error) {
	if folder := p.folder(); folder != "" {
		return m.resolve(folder)
	}
	return p.live(), nil
}

// HoldFiles returns a path for the result of Current that no container can redirect until release is called.
func (m *Manager) HoldFiles(files string) (dir string, release func(), err error) {
	if slices.Contains(m.dirs, directory(filepath.Dir(files))) {
		return files, func() {}, nil // pods only have what is in it
	}
	held, err := paths.Hold(files)
	return held.Dir(), held.Close, err
}

func (m *Manager) absolute(folder string) string {
	if filepath.IsAbs(folder) {
		return folder
	}
	return filepath.Join(m.cfg.DataDir, folder)
}

// resolve returns the path of an existing folder without links.
func (m *Manager) resolve(folder string) (string, error) {
	path, err := m.follow(folder)
	if err != nil {
		return "", err
	}
	if _, err = os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("the folder %s is missing: put it back, get it with `skiff volume restore`, or delete its PVC if it is no longer needed", m.absolute(folder))
	}
	return path, err
}

// LacksFolder reports whether there is nothing at the path of a folder, although its disk is there and it could be made.
func (m *Manager) LacksFolder(folder string) bool {
	_, err := m.follow(folder)
	return err == nil && !exists(m.absolute(folder))
}

// locateFolder is Locate for a volume that stands for a folder. The caller holds m.mu.
func (m *Manager) locateFolder(claim *corev1.PersistentVolumeClaim, v *corev1.PersistentVolume) (string, error) {
	folder := volumeapi.FolderOf(v)
	p, err := m.find(volumeapi.PathOf(v))
	if errors.Is(err, errNoVolume) {
		p, err = place{m.dirs[0], volumedata.NameOf(v)}, nil
		// As in Docker, the first use creates the source of a bind mount.
		if filepath.IsAbs(folder) && m.LacksFolder(folder) && volumedata.StatusOf(v).Backup.Latest.Time.IsZero() {
			var path string
			if path, err = m.follow(folder); err == nil {
				err = paths.MkdirAll(path)
			}
		}
	}
	if err != nil {
		return "", err
	}
	path, err := m.resolve(folder)
	if err != nil && !errors.Is(err, paths.ErrPlanted) { // which is no reason to report the volume as lost
		return "", err
	}
	if err := cmp.Or(err, m.standFor(p, volumeapi.RecordOf(claim, v))); err != nil {
		return "", err
	}
	return path, m.noteMounted(folder, path)
}

// standFor creates the empty directory of a volume. Without the record, backups would read that. The caller holds m.mu.
func (m *Manager) standFor(p place, objects volumeapi.Record) error {
	if err := m.remember(p, objects); err != nil && p.folder() != volumeapi.FolderOf(objects.Volume) {
		return err
	}
	return os.MkdirAll(p.live(), 0o700)
}

// folderFile has the path of the folder that a copy is to replace, if any.
func (c Copy) folderFile() string { return filepath.Join(c.Dir(), "folder.json") }

func (c Copy) folder() (path string) {
	_ = atomicfile.ReadJSON(c.folderFile(), &path) // most copies have none
	return path
}

// Hold returns c with Files that no container can redirect until release is called. It fails if the directory around
// its folder is missing, or has been replaced by a link.
func (c Copy) Hold() (_ Copy, release func(), err error) {
	folder := c.folder()
	if folder == "" || c.parent != "" {
		return c, func() {}, nil
	}
	held, err := paths.Hold(filepath.Dir(folder))
	c.parent = held.Path()
	return c, held.Close, err
}

// besideFolder returns the path of a name next to the folder that a copy is to replace.
func (c Copy) besideFolder(name string) string {
	return filepath.Join(cmp.Or(c.parent, filepath.Dir(c.folder())), name)
}

// aimAt lets a copy keep its files next to a folder, so that a rename can replace that.
func (m *Manager) aimAt(c Copy, folder string) error {
	path, err := m.resolve(folder)
	if m.LacksFolder(folder) {
		if path, err = m.follow(folder); err == nil {
			err = paths.MkdirAll(filepath.Dir(path))
		}
	}
	if err != nil {
		return err
	}
	if points, _ := mounts.At(path); len(points) > 0 {
		return volumeapi.Errorf(volumeapi.StatusRefused, "%s cannot be replaced, because a disk is mounted at %s: restore it with --as or --file, and copy the files", path, points[0])
	}
	return atomicfile.WriteJSON(c.folderFile(), path)
}

// replaceFolder is Activate for a copy of a folder. The former files stay next to it, until the user deletes them. The
// caller holds m.mu.
func (m *Manager) replaceFolder(c Copy, objects volumeapi.Record) error {
	c, release, err := c.Hold()
	if err != nil {
		return err
	}
	defer release()
	name := filepath.Base(c.folder())
	if folder := c.besideFolder(name); exists(c.Files()) {
		if empty, _ := isEmpty(folder); exists(folder) && !empty {
			aside := "." + name + ".replaced-" + time.Now().UTC().Format(datadir.ReplacedName)
			m.cfg.Log.Info("keeping a replaced folder", "path", filepath.Join(filepath.Dir(c.folder()), aside))
			if err := move(folder, c.besideFolder(aside)); err != nil {
				return err
			}
		}
		if err := cmp.Or(atomicfile.Remove(folder), move(c.Files(), folder)); err != nil { // only removes an empty one
			return err
		}
	}
	return m.standFor(c.place, objects)
}
