package localvolume

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"skiff/agent/kubelet/localvolume/projectquota"
	"skiff/internal/files/diskusage"
	"skiff/internal/order"
	"skiff/internal/printable"
	"skiff/internal/protocol/volumeapi"
)

const (
	// measureTimeout limits how long Measure counts the files of one volume. What was found until then counts.
	measureTimeout = 10 * time.Second
	// heldAttribute is the extended attribute of a volume that is held. Unlike a file, it mostly needs no free space.
	heldAttribute = "trusted.skiff.held"
)

// Usage compares a volume with its claim.
type Usage struct {
	volumeapi.Volume
	// Used is what the files take, and Claimed what the claim allows.
	Used, Claimed diskusage.Usage
	// Trashed is true if the volume is in the trash, or is being erased.
	Trashed bool
}

// Measure returns the volumes in the selected directories, including those in the trash and those that are being erased.
// It reads the metadata of their files, first of the volumes that pods use. It omits volumes whose size is unknown.
func (m *Manager) Measure(ctx context.Context, selected func(dir string) bool) []Usage {
	dirs := slices.DeleteFunc(slices.Clone(m.dirs), func(dir directory) bool {
		return !exists(string(dir)) || !selected(string(dir)) || !m.isPresent(dir)
	})
	var all []Usage
	for _, dir := range dirs {
		for _, sub := range []string{"", trashDir} {
			places, _ := dir.list(sub, "") // the inventory reports errors
			for _, p := range places {
				if size, known := m.claimed(p); known {
					u := Usage{Volume: p.describe(), Claimed: allowance(size), Trashed: sub != ""}
					u.Path = dir.join(sub, p.name)
					all = append(all, u)
				}
			}
		}
	}
	// If there is not enough time for all, each gets its turn in some later call.
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	slices.SortStableFunc(all, func(a, b Usage) int { return order.TrueFirst(m.cfg.InUse(a.Path), m.cfg.InUse(b.Path)) })
	for i := range all {
		all[i].measure(ctx)
	}
	// These are listed last, so that a volume that was purged meanwhile is among them.
	for _, dir := range dirs {
		places, _ := dir.list("", removedPrefix)
		for _, p := range places {
			// It has no namespace, whose other volumes would be blamed for it.
			u := Usage{Path: p.removed(), Trashed: true}
			u.measure(ctx)
			all = append(all, u)
		}
	}
	return all
}

func (u *Usage) measure(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	u.Used, _ = diskusage.Of(ctx, u.Path)
}

// allowance returns what a claim of size bytes allows, which is the same as with project quotas.
func allowance(size int64) diskusage.Usage {
	return diskusage.Usage{Bytes: size, Inodes: projectquota.MaxFiles(size)}
}

// claimed returns the size of a volume's claim in bytes, 0 if a pod has kept the volume beyond its claim.
func (m *Manager) claimed(p place) (size int64, known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.kept[p]; ok {
		return 0, true
	}
	size = m.sizeOf(p, p.record())
	return size, size > 0
}

// sizeOf returns the size in bytes that a volume with this record was given, 0 if that is unknown. The caller holds m.mu.
func (m *Manager) sizeOf(p place, r record) int64 {
	size := m.sizes[p.name] // the record cannot be updated on a full disk
	switch {
	case r.Volume != nil: // the claim may request an expansion that was refused
		size = max(size, r.Volume.Spec.Capacity.Storage().Value())
	case r.Claim != nil:
		size = max(size, r.Claim.Spec.Resources.Requests.Storage().Value())
	}
	return size
}

// Hold keeps further pods from writing to a volume until it fits its claim again. It changes none of its files.
func (m *Manager) Hold(v Usage) {
	if m.isHeld(v.Path) {
		return
	}
	m.held.Store(filepath.Base(v.Path), true)
	_ = unix.Setxattr(v.Path, heldAttribute, nil, 0) // otherwise, it is held until the next start
	m.cfg.Warn("VolumeExceedsClaim", fmt.Sprintf("The disk is filling up, and the volume of PVC %s/%s %s: %s", v.Namespace, v.Claim, v.Excess(), heldAdvice))
}

func (m *Manager) isHeld(path string) bool {
	if _, ok := m.held.Load(filepath.Base(path)); ok {
		return true
	}
	_, err := unix.Getxattr(path, heldAttribute, nil)
	return err == nil
}

// CheckHeld returns an error if the volume at path is held, and does not fit a claim of size bytes yet. Otherwise, it
// is no longer held.
func (m *Manager) CheckHeld(ctx context.Context, path string, size int64) error {
	if !m.isHeld(path) {
		return nil
	}
	used, err := diskusage.Of(ctx, path)
	if err != nil {
		return err
	}
	if excess := (Usage{Used: used, Claimed: allowance(size)}).Excess(); excess != "" {
		return fmt.Errorf("the volume has filled the node's disk, and %s: expand the PVC, or delete it", excess)
	}
	m.held.Delete(filepath.Base(path))
	_ = unix.Removexattr(path, heldAttribute) // otherwise, it is measured again for the next pod
	return nil
}

// Excess says how the volume exceeds its claim, "" if it does not.
func (u Usage) Excess() string {
	switch {
	case u.Used.Bytes > u.Claimed.Bytes && u.Claimed.Bytes == 0:
		return fmt.Sprintf("uses %s, although the PVC was deleted", printable.Bytes(u.Used.Bytes))
	case u.Used.Bytes > u.Claimed.Bytes:
		return fmt.Sprintf("uses %s, although the PVC requests %s", printable.Bytes(u.Used.Bytes), printable.Bytes(u.Claimed.Bytes))
	case u.Used.Inodes > u.Claimed.Inodes:
		return fmt.Sprintf("has %d files, although the PVC allows %d", u.Used.Inodes, u.Claimed.Inodes)
	}
	return ""
}

// heldAdvice says how to go on with a volume that is held.
const heldAdvice = "expand the PVC or remove files; to free all of its space, delete the PVC, and then run `skiff volume purge VOLUME`, which cannot be undone"
