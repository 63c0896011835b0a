package localvolume

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skiff/internal/printable"
	"skiff/internal/protocol/volumeapi"
)

// Stored lists the volumes of the node with this data directory, including those in the trash, from the files
// alone. If disks are missing, it returns the volumes on the others, and an error.
func Stored(dataDir string) (all []volumeapi.Volume, err error) {
	d, err := readDisks(dataDir)
	if err != nil {
		return nil, err
	}
	for _, dir := range append([]directory{d.main()}, d.Others...) {
		live, trash, failed := d.read(dir)
		all, err = append(all, live...), errors.Join(err, failed)
		for _, e := range trash {
			all = append(all, e.Volume)
		}
	}
	return all, err
}

// read returns the volumes in a directory, and those in its trash.
func (d *disks) read(dir directory) (live []volumeapi.Volume, trash []entry, err error) {
	if err := d.check(dir); err != nil {
		return nil, nil, err
	}
	places, err := dir.list("", "")
	if err != nil {
		return nil, nil, err
	}
	for _, p := range places {
		// The volumes of k3s are none of Skiff's business until a pod has used them.
		if ownName.MatchString(p.name) || exists(p.recordFile()) {
			v := p.describe()
			if v.Path = p.live(); dir != d.main() && p.record().Node != d.Node {
				v.UsedBy = p.record().Node
			}
			live = append(live, v)
		}
	}
	trash, err = dir.trash()
	return live, trash, err
}

// Inventory returns the node's volumes, and what is wrong with its disks and its trash. Pods do not wait for it.
func (m *Manager) Inventory() (volumeapi.Inventory, error) {
	inv := volumeapi.Inventory{NoTrash: m.cfg.KeepDeleted < 0}
	d, err := readDisks(m.cfg.DataDir)
	if err != nil {
		return inv, err
	}
	for _, dir := range m.dirs {
		live, trash, err := d.read(dir)
		if err != nil {
			what, do, _ := strings.Cut(err.Error(), ": ")
			inv.Incomplete, inv.Problems = true, append(inv.Problems, volumeapi.Problem{Name: "VolumeDiskMissing", What: what, Do: do})
			continue
		}
		for _, v := range live {
			if m.isHeld(v.Path) {
				inv.Problems = append(inv.Problems, volumeapi.Problem{
					Name: "VolumeOverSize", Claim: v.Namespace + "/" + v.Claim, What: fmt.Sprintf("volume %s of PVC %s/%s exceeded its size when the disk filled up, so no pod can mount it until it fits", v.Name, v.Namespace, v.Claim), Do: heldAdvice,
				})
			}
		}
		if inv.Volumes = append(inv.Volumes, live...); len(trash) == 0 {
			continue
		}
		m.mu.Lock()
		clock, unstamped := m.clock(dir), maps.Clone(m.unstamped)
		m.mu.Unlock()
		var bytes int64
		for _, e := range trash {
			e.Bytes = max(e.Bytes, unstamped[e.place].Bytes)
			e.Expires, bytes = time.Now().Add(e.left(m.keepDeleted(), clock)), bytes+e.Bytes
			inv.Volumes = append(inv.Volumes, e.Volume)
		}
		if s, err := dir.space(); err == nil && (s.isShort() || m.evictsFor(s)) {
			inv.Problems = append(inv.Problems, volumeapi.Problem{
				Name: "TrashFillsDisk", What: fmt.Sprintf("the disk with %s has only %s free, and its trash uses %s", dir, printable.Bytes(s.free), printable.Bytes(bytes)), Do: MakeRoom,
			})
		}
	}
	inv.Problems = append(inv.Problems, m.trashProblems()...)
	return inv, nil
}

// MakeRoom is the advice for a full disk with a trash.
const MakeRoom = "see `skiff volume list --deleted`, and make room with `skiff volume purge VOLUME`, which cannot be undone"

// evictsFor reports whether the node evicts pods because of this disk.
func (m *Manager) evictsFor(disk space) bool {
	own, err := directory(m.cfg.DataDir).space()
	return err == nil && own.id == disk.id && m.cfg.DiskPressure != nil && m.cfg.DiskPressure()
}

func (m *Manager) trashProblems() (list []volumeapi.Problem) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, namespace := range slices.Sorted(maps.Keys(m.refusals)) {
		if r := m.refusals[namespace]; time.Since(r.at) <= refusalAge {
			list = append(list, volumeapi.Problem{Name: "TrashOverShare", What: r.why, Do: "wait until they expire, undelete those that are needed or, if nobody needs them, run: " + purgeCommand(namespace)})
		}
	}
	if m.sweepErr != nil {
		first, _, _ := strings.Cut(m.sweepErr.Error(), "\n")
		list = append(list, volumeapi.Problem{Name: "TrashFailing", What: "the trash cannot be updated: " + first, Do: "check the disk; the node tries again every minute"})
	}
	return list
}
