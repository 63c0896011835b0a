package localvolume

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/storage/volume"

	"skiff/internal/printable"
	"skiff/internal/protocol/volumeapi"
)

const (
	// maxTrashed is the number of volumes that a namespace can have in the trash of one disk.
	maxTrashed = 1000
	// refusalAge is how long a refusal counts as a problem. The server repeats its request more often.
	refusalAge = time.Minute
)

// errMeasuring means that it is not known yet how much a namespace has in the trash.
var errMeasuring = errors.New("the trash is being measured")

type refusal struct {
	why string
	at  time.Time
}

// admit returns an error if the namespace of a new or growing volume has too much on its disk that its quota does not
// count. Nothing may leave the trash early, so this is what keeps a tenant from filling the disk by deleting claims
// again and again. The caller holds m.mu.
func (m *Manager) admit(p place, r volumeapi.Request) error {
	list, err := p.dir.trash()
	if list = append(list, m.keptIn(p.dir)...); err != nil || len(list) == 0 && (r.Quota == 0 || !exists(string(p.dir))) {
		return err
	}
	s, err := p.dir.space()
	if err != nil {
		return err
	}
	v, _ := parseName(p.name)
	if r.Claim != nil { // a volume keeps its name when it is undeleted into another namespace
		v.Namespace = r.Claim.Namespace
	}
	maps.DeleteFunc(m.refusals, func(ns string, r refusal) bool { return ns == v.Namespace || time.Since(r.at) > refusalAge })
	share := shareOf(v.Namespace, list)
	if share.volumes > 0 {
		m.requestRecount(v.Namespace)
	}
	refused := fmt.Sprintf("namespace %s gets no new or larger volumes in %s, because it has ", v.Namespace, p.dir)
	if why := share.excess(s, r.Quota); why != "" {
		m.refusals[v.Namespace] = refusal{refused + why, time.Now()}
		return volumeapi.Errorf(volumeapi.StatusTrashFull, "%s: wait until they expire, or have an administrator undelete some, or erase all of them for good with `%s`", refused+why, purgeCommand(v.Namespace))
	}
	if share.unmeasured > 1 || r.Quota > 0 && share.unmeasured > 0 && share.volumes > 1 {
		return errMeasuring
	}
	if r.Quota == 0 {
		return nil
	}
	// The limit is twice the quota, in a form that cannot overflow.
	if others := m.granted(p, v.Namespace, classOf(r.Record)); others > 0 && r.Size-r.Quota > r.Quota-others-min(share.bytes, r.Quota) {
		return volumeapi.Errorf(volumeapi.StatusTrashFull, "%s%s there in other volumes, some of which its quota does not count: have an administrator look at `skiff volume list`", refused, printable.Bytes(others))
	}
	return nil
}

// granted returns the sizes of a namespace's other volumes of a class in the directory of p, and of the copies that
// are being made there. They can exceed its quota, because a tenant can take a claim from its volume, or make it
// smaller. Those that an administrator retains do not count. The caller holds m.mu.
func (m *Manager) granted(p place, namespace, class string) (sum int64) {
	places, _ := p.dir.list("", "") // the inventory reports errors
	for path := range m.clones {
		places = append(places, placeOf(path))
	}
	for _, other := range places {
		r := other.record()
		retained := r.Volume != nil && r.Volume.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain
		if other != p && other.dir == p.dir && r.Claim != nil && r.Claim.Namespace == namespace && classOf(r.Record) == class && !retained {
			sum += min(m.sizeOf(other, r), math.MaxInt64-sum)
		}
	}
	return sum
}

func classOf(r volumeapi.Record) string {
	if r.Claim == nil {
		return ""
	}
	return volume.GetPersistentVolumeClaimClass(r.Claim)
}

func purgeCommand(namespace string) string {
	return "skiff volume purge --all --namespace " + namespace
}

// share is what a namespace has in a trash.
type share struct {
	volumes, unmeasured int
	bytes, inodes       int64
	// mostBytes and mostInodes are the largest amounts of a single volume.
	mostBytes, mostInodes int64
}

func shareOf(namespace string, list []entry) (s share) {
	for _, e := range list {
		if e.Namespace != namespace {
			continue
		}
		if s.volumes++; e.Inodes == 0 {
			s.unmeasured++
		}
		s.bytes, s.mostBytes = s.bytes+e.Bytes, max(s.mostBytes, e.Bytes)
		s.inodes, s.mostInodes = s.inodes+e.Inodes, max(s.mostInodes, e.Inodes)
	}
	return s
}

// excess says what is too much about the share, "" if nothing is. One deletion never is, however large the
// volume: it took that space before.
func (s share) excess(disk space, quota int64) string {
	amount := fmt.Sprintf("%d deleted volumes with %s in the trash", s.volumes, printable.Bytes(s.bytes))
	switch {
	case s.volumes < 2:
		return ""
	case s.volumes >= maxTrashed:
		return amount
	case quota > 0 && s.bytes > quota:
		return amount + ", more than its quota of " + printable.Bytes(quota)
	case s.bytes-s.mostBytes > disk.free/2:
		return fmt.Sprintf("%s, and only %s are free", amount, printable.Bytes(disk.free))
	case disk.inodes > 0 && s.inodes-s.mostInodes > disk.freeInodes/2:
		return fmt.Sprintf("%d deleted files in the trash, and the disk only has room for %d more", s.inodes, disk.freeInodes)
	}
	return ""
}

// space is the size and the free space of a disk in bytes and in files. inodes is 0 if there is no limit.
type space struct {
	id                             unix.Fsid
	size, free, inodes, freeInodes int64
}

func (d directory) space() (space, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(string(d), &st); err != nil {
		return space{}, fmt.Errorf("read the free space of %s: %w", d, err)
	}
	block := int64(st.Bsize)
	return space{id: st.Fsid, size: int64(st.Blocks) * block, free: int64(st.Bavail) * block, inodes: int64(st.Files), freeInodes: int64(st.Ffree)}, nil
}

// isShort reports whether the disk is getting full. By default, nodes evict pods somewhat later.
func (s space) isShort() bool { return s.free < min(s.size/7, 4<<30) || s.freeInodes < s.inodes/10 }
