package localvolume

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/uuid"

	"skiff/agent/kubelet/localvolume/projectquota"
	"skiff/internal/files/atomicfile"
	"skiff/internal/host/mounts"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
)

// areas are the kinds of copies that a directory for volumes can have.
var areas = []volumedata.Area{volumedata.Replicas, volumedata.Restores, volumedata.Snapshots}

func areaDir(a volumedata.Area) string { return ".skiff-" + string(a) }

// Copy is the directory of a volumedata.Place. No pod ever sees it.
type Copy struct {
	place
	area volumedata.Area
	// parent is the directory around its folder, if Hold has opened that.
	parent string
}

// Dir returns the directory itself.
func (c Copy) Dir() string { return c.dir.join(areaDir(c.area), c.name) }

// Repository returns the directory of its repository.
func (c Copy) Repository() string { return filepath.Join(c.Dir(), "repository") }

// Files returns the directory that can become the volume. Call Hold before you change it.
func (c Copy) Files() string {
	if c.folder() != "" {
		return c.besideFolder(newPrefix + c.name)
	}
	return filepath.Join(c.Dir(), "files")
}

// StateFile returns the file with the backupjob.State of Files.
func (c Copy) StateFile() string { return filepath.Join(c.Dir(), "state.json") }

// ownerFile has the name of the node that has made the copy. Several may share a directory on a file server.
func (c Copy) ownerFile() string { return filepath.Join(c.Dir(), "node.json") }

func (c Copy) isOf(node string) bool {
	owner := node
	return atomicfile.ReadJSON(c.ownerFile(), &owner) != nil || owner == node
}

func (c Copy) state() (s backupjob.State) {
	_ = atomicfile.ReadJSON(c.StateFile(), &s) // then the files are not known to be anything
	return s
}

// Copy returns the directory for a place, which may not exist. It does not write, unless create is set.
func (m *Manager) Copy(at volumedata.Place, create bool) (Copy, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c, d, err := m.findCopy(at)
	if err != nil || !create {
		return c, err
	}
	if !exists(c.Dir()) {
		if err = d.use(c.dir, m.cfg.Node); err == nil {
			err = cmp.Or(os.MkdirAll(c.Dir(), 0o700), atomicfile.WriteJSON(c.ownerFile(), m.cfg.Node))
		}
	}
	if err == nil && at.Folder != "" {
		err = m.aimAt(c, at.Folder)
	}
	return c, err
}

func (m *Manager) findCopy(at volumedata.Place) (Copy, *disks, error) {
	if _, ok := parseName(at.Name); !ok || !slices.Contains(areas, at.Area) {
		return Copy{}, nil, errForeign
	}
	d, err := readDisks(m.cfg.DataDir)
	if err != nil {
		return Copy{}, nil, err
	}
	in := func(dir directory) Copy { return Copy{place: place{dir, at.Name}, area: at.Area} }
	i := slices.Index(m.dirs, directory(filepath.Clean(at.Parent)))
	if at.Parent == "" {
		if i = slices.IndexFunc(m.dirs, func(dir directory) bool { return exists(in(dir).Dir()) }); i < 0 {
			i = slices.IndexFunc(m.dirs, func(dir directory) bool { return exists(in(dir).live()) })
		}
		if i < 0 { // it may be on a disk that is missing
			i = max(slices.IndexFunc(m.dirs, func(dir directory) bool { return d.check(dir) != nil }), 0)
		}
	}
	if i < 0 {
		return Copy{}, nil, errNotAllowed(directory(at.Parent))
	}
	return in(m.dirs[i]), d, d.checkUsable(m.dirs[i])
}

// PrepareFiles creates the directory Files of a copy. Its size is not limited yet, because the data may exceed it, but
// the files count for the volume's quota from the start.
func (m *Manager) PrepareFiles(c Copy) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if exists(c.Files()) {
		return nil
	}
	if err := errors.Join(atomicfile.Remove(c.StateFile()), atomicfile.SyncDir(c.Dir())); err != nil {
		return err
	}
	if err := os.Mkdir(c.Files(), 0o700); err != nil || c.folder() != "" {
		return err
	}
	const unlimited = 1 << 41 // the most that all formats of quotas can hold
	if err := projectquota.Set(c.Files(), unlimited); !errors.Is(err, projectquota.ErrUnsupported) {
		return err
	}
	return nil
}

// Activate makes a copy the volume, and returns its path.
func (m *Manager) Activate(_ context.Context, a volumedata.Activation) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.wakeSweep()
	c, _, err := m.findCopy(a.Place)
	if err != nil {
		return "", err
	}
	if a.Tree.IsZero() || c.state() != (backupjob.State{Tree: a.Tree}) || !exists(c.Files()) && !exists(cmp.Or(c.folder(), c.live())) {
		return "", volumeapi.Errorf(volumeapi.StatusRefused, "the copy in %s is incomplete", c.Dir())
	}
	if c.folder() != "" {
		return c.live(), m.replaceFolder(c, a.Record)
	}
	if exists(c.Files()) {
		for _, dir := range m.dirs {
			if err := m.retire(place{dir, c.name}); err != nil {
				return "", err
			}
		}
		if err := move(c.Files(), c.live()); err != nil {
			return "", err
		}
	}
	m.sizes[c.name] = a.Size
	return c.live(), errors.Join(m.remember(c.place, a.Record), m.limit(c.live(), a.Size))
}

// Retire moves a volume to the trash that another node has taken over.
func (m *Manager) Retire(ctx context.Context, v volumedata.Held) error {
	defer m.awaitSweep(ctx)
	return m.change(v.Path, func(p place) error {
		if held, ok := m.describeHeld(p, p.live()); !ok || held.Inode != v.Inode {
			return volumeapi.Errorf(volumeapi.StatusBusy, "%s has been replaced in the meantime", p.live())
		}
		return m.retire(p)
	})
}

// retire moves a volume that has been replaced to the trash, if it exists. The caller holds m.mu.
func (m *Manager) retire(p place) error {
	if !exists(p.live()) {
		return nil
	}
	if m.cfg.InUse(p.live()) {
		return volumeapi.Errorf(volumeapi.StatusBusy, "a pod on the node still uses the volume")
	}
	delete(m.sizes, p.name)
	m.held.Delete(p.name)
	if err := m.trashAsOther(p, p.live()); err != nil {
		return err
	}
	return atomicfile.Remove(p.recordFile())
}

// renamed returns the place of a new volume for the same claim.
func (p place) renamed() place {
	v, _ := parseName(p.name)
	return place{p.dir, strings.Replace(p.name, v.Name, "pvc-"+string(uuid.NewUUID()), 1)}
}

// trashAsOther moves a directory to the trash as an earlier volume of p's claim, so that it can be undeleted besides p.
// That also happens if the trash is turned off, because nobody has ordered a deletion. The caller holds m.mu.
func (m *Manager) trashAsOther(p place, from string) error {
	other := p.renamed()
	if empty, _ := isEmpty(from); empty {
		return other.condemn(from)
	}
	m.tryRemember(other, volumeapi.Record{Claim: p.record().Claim})
	m.cfg.Log.Info("moving replaced data to the trash", "from", from, "path", other.trashed())
	return move(from, other.trashed())
}

// Discard removes a copy. Files that have been complete go to the trash, unless the original is known to exist.
func (m *Manager) Discard(_ context.Context, d volumedata.Discard) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.wakeSweep()
	c, _, err := m.findCopy(d.Place)
	if err != nil || !exists(c.Dir()) {
		return err
	}
	if !d.Erase && c.folder() == "" && exists(c.Files()) && (c.area == volumedata.Replicas || !c.state().Tree.IsZero()) {
		if err := m.trashAsOther(c.place, c.Files()); err != nil {
			return err
		}
	}
	return c.condemnCopy()
}

// Report returns the node's volumes and copies. backups is a directory, or "".
func (m *Manager) Report(backups string) (r volumedata.Report) {
	for _, dir := range m.dirs {
		list := func(sub string) []place {
			places, err := dir.list(sub, "")
			r.Incomplete = r.Incomplete || err != nil
			return places
		}
		if !m.isPresent(dir) {
			r.Incomplete = true
			continue
		}
		for _, sub := range []string{"", trashDir} {
			for _, p := range list(sub) {
				if held, ok := m.describeHeld(p, dir.join(sub, p.name)); ok {
					held.Trashed, held.WithBackups = sub != "", backups != "" && mounts.SameDisk(string(dir), backups)
					r.Volumes = append(r.Volumes, held)
				}
			}
		}
		for _, area := range areas {
			for _, p := range list(areaDir(area)) {
				if dir == m.dirs[0] || (Copy{place: p, area: area}).isOf(m.cfg.Node) {
					r.Copies = append(r.Copies, volumedata.Place{Area: area, Parent: string(dir), Name: p.name})
				}
			}
		}
	}
	return r
}

// StoredCopies returns the directories of the copies that the node with this data directory has. Stored reports errors.
func StoredCopies(dataDir string) (dirs []string) {
	d, err := readDisks(dataDir)
	if err != nil {
		return nil
	}
	for _, dir := range append(d.Others, d.main()) {
		for _, area := range areas {
			places, _ := dir.list(areaDir(area), "")
			for _, p := range places {
				dirs = append(dirs, Copy{place: p, area: area}.Dir())
			}
		}
	}
	return dirs
}

// describeHeld reports false for the volume of another node that shares the directory on a file server.
func (m *Manager) describeHeld(p place, path string) (volumedata.Held, bool) {
	var st unix.Stat_t
	ok := unix.Lstat(path, &st) == nil && (p.dir == m.dirs[0] || cmp.Or(p.record().Node, m.cfg.Node) == m.cfg.Node)
	return volumedata.Held{Path: path, Inode: st.Ino}, ok
}

// Current returns where the files are of the volume that was created at path, and the name of its PersistentVolume.
func (m *Manager) Current(path string) (current, name string, err error) {
	err = m.change(path, func(p place) (err error) {
		if name = p.describe().Name; !exists(p.live()) {
			return errors.New("the volume is in the trash")
		}
		current, err = m.files(p)
		return err
	})
	return current, name, err
}

// SetFenced records whether the pods of a volume need permits.
func (m *Manager) SetFenced(path string, fenced bool) error {
	return m.change(path, func(p place) error {
		r := p.record()
		if r.Fenced == fenced {
			return nil
		}
		r.Fenced = fenced
		return atomicfile.WriteJSON(p.recordFile(), r)
	})
}

// IsFenced returns what SetFenced has recorded for the current path of a volume.
func IsFenced(path string) bool {
	return place{directory(filepath.Dir(path)), filepath.Base(path)}.record().Fenced
}
