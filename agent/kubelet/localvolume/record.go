package localvolume

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
	"skiff/internal/protocol/volumeapi"
)

// record is the content of a volume's recordFile.
type record struct {
	// Node is the node that has used the volume last. Several may share a directory on a file server.
	Node string `json:"node"`
	// Fenced is true if its pods need permits, whatever a PersistentVolume from before a reboot says.
	Fenced bool `json:"fenced,omitempty"`
	volumeapi.Record
}

// record returns an empty record if there is none or it is damaged: the volume's name has the essentials.
func (p place) record() (r record) {
	if atomicfile.ReadJSON(p.recordFile(), &r) != nil {
		return record{}
	}
	return r
}

// describe returns the names of the volume and of its last claim.
func (p place) describe() volumeapi.Volume {
	v, _ := parseName(p.name)
	v.Created = cmp.Or(birth(p.live()), birth(p.trashed()))
	r := p.record()
	if r.Volume != nil {
		v.Name = r.Volume.Name
	}
	if r.Claim != nil {
		v.Namespace, v.Claim = r.Claim.Namespace, r.Claim.Name
	}
	return v
}

// birth returns when a directory was made, zero if that is unknown.
func birth(path string) time.Time {
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BTIME, &st) != nil || st.Mask&unix.STATX_BTIME == 0 {
		return time.Time{}
	}
	return time.Unix(st.Btime.Sec, 0)
}

// remember updates the record of a volume with those objects that are not nil. It only writes changes.
// The caller holds m.mu.
func (m *Manager) remember(p place, objects volumeapi.Record) error {
	d, err := readDisks(m.cfg.DataDir)
	if err != nil {
		return err
	}
	if err := d.use(p.dir, m.cfg.Node); err != nil {
		return err
	}
	r := p.record()
	r.Node, r.Claim, r.Volume = m.cfg.Node, cmp.Or(objects.Claim, r.Claim), cmp.Or(objects.Volume, r.Volume)
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if old, err := os.ReadFile(p.recordFile()); err == nil && bytes.Equal(old, data) {
		return nil
	}
	return atomicfile.WriteSync(p.recordFile(), data, 0o600)
}

// Forget removes what a stopped node knows of the volume at a path, which may be in the trash, so that somebody else can have its files.
func Forget(path string) error {
	p := placeOf(path)
	if !exists(p.recordFile()) && !exists(p.stampFile()) {
		return nil
	}
	return errors.Join(atomicfile.Remove(p.stampFile()), atomicfile.Remove(p.recordFile()), atomicfile.SyncDir(filepath.Dir(p.recordFile())))
}

// tryRemember is remember for what has to work on a full disk, too.
func (m *Manager) tryRemember(p place, objects volumeapi.Record) {
	if err := m.remember(p, objects); err != nil {
		m.cfg.Log.Warn("cannot record the PVC of a volume", "path", p.live(), "err", err)
	}
}
