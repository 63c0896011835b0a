package localvolume

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skiff/internal/printable"
	"skiff/internal/volumeapi"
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
			v.Path = p.live()
			live = append(live, v)
		}
	}
	trash, err = dir.trash()
	return live, trash, err
}

// Inventory returns the node's volumes, and what is wrong with its disks and its trash.
func (m *Manager) Inventory() (volumeapi.Inventory, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	inv := volumeapi.Inventory{NoTrash: m.cfg.KeepDeleted < 0}
	d, err := readDisks(m.cfg.DataDir)
	if err != nil {
		return inv, err
	}
	problem := func(what, do string) { inv.Problems = append(inv.Problems, volumeapi.Problem{What: what, Do: do}) }
	for _, dir := range m.dirs {
		live, trash, err := d.read(dir)
		if err != nil {
			what, do, _ := strings.Cut(err.Error(), ": ")
			problem(what, do)
			inv.Incomplete = true
			continue
		}
		inv.Volumes = append(inv.Volumes, live...)
		clock, bytes := m.clock(dir), int64(0)
		for _, e := range trash {
			e.Expires, bytes = time.Now().Add(e.left(m.keepDeleted(), clock)), bytes+e.Bytes
			inv.Volumes = append(inv.Volumes, e.Volume)
		}
		if s, err := dir.space(); len(trash) > 0 && err == nil && s.isShort() {
			problem(fmt.Sprintf("the disk with %s has only %s free, and its trash takes %s", dir, printable.Bytes(s.free), printable.Bytes(bytes)),
				"see `skiff volume list --deleted`, and make room with `skiff volume purge VOLUME`, which cannot be undone")
		}
	}
	for _, namespace := range slices.Sorted(maps.Keys(m.refusals)) {
		if r := m.refusals[namespace]; time.Since(r.at) <= refusalAge {
			problem(r.why, "wait until they expire or, if nobody needs them, run: "+purgeCommand(namespace))
		}
	}
	if m.sweepErr != nil {
		first, _, _ := strings.Cut(m.sweepErr.Error(), "\n")
		problem("the trash cannot be emptied: "+first, "check the disk; the node tries again every minute")
	}
	return inv, nil
}
