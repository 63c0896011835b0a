package localvolume

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skiff/internal/files/diskusage"
	"skiff/internal/protocol/volumeapi"
)

const mib = 1 << 20

// disk is a node whose free space the test controls, and which only sweeps when it is told to. 100 MiB must stay free.
type disk struct {
	*node
	free int64
	// coming is the space of condemned volumes that is free as soon as they are gone. Other space never comes by itself.
	coming  map[place]int64
	volumes int
}

func newDisk(t *testing.T) *disk {
	d := &disk{node: newNode(t, Options{}), free: 101 * mib, coming: map[place]int64{}}
	d.stop()
	d.cfg.MinFree = func(int64) int64 { return 100 * mib }
	d.Manager = New(d.cfg)
	d.stop, d.settled = d.Close, time.Now()
	d.readSpace = func(directory) (space, error) {
		for p, bytes := range d.coming {
			if !exists(p.removed()) {
				d.free += bytes
				delete(d.coming, p)
			}
		}
		return space{size: 1 << 30, free: d.free}, nil
	}
	return d
}

// trash puts a volume into the trash, where no sweep has seen it yet. It has as many levels of directories as depth says.
func (d *disk) trash(size, depth int) place {
	d.volumes++
	p := d.place(nameOf("shop", d.volumes))
	below := d.create(volumeapi.Request{Name: p.name}, 0) + strings.Repeat("/d", depth)
	must(d.t, os.MkdirAll(below, 0o700))
	must(d.t, os.WriteFile(below+"/file", make([]byte, size), 0o600))
	must(d.t, move(p.live(), p.trashed()))
	return p
}

// condemned returns a volume that the next sweep erases in any case, like an ephemeral one.
func (d *disk) condemned(size, depth int) place {
	p := d.trash(size, depth)
	must(d.t, p.condemn(p.trashed()))
	return p
}

func (d *disk) wantKept(p place, want bool) {
	d.t.Helper()
	if d.sweep(d.t.Context()); exists(p.trashed()) != want {
		d.t.Fatalf("%s is kept: %t, want %t", p.name, !want, want)
	}
}

// TestMinFreeSeesLaterWrites erases a volume while there is room, and then takes 3 MiB more than is allowed.
func TestMinFreeSeesLaterWrites(t *testing.T) {
	for what, test := range map[string]struct {
		size, depth int
		late, kept  bool
	}{
		"tiny volume":                    {size: 1, late: true},
		"too deep to be measured":        {size: 1, depth: 205, late: true},
		"its space is back":              {size: 4 * mib},
		"its space is yet to come":       {size: 4 * mib, late: true, kept: true},
		"deep, its space is yet to come": {size: 4 * mib, depth: 205, late: true, kept: true},
	} {
		t.Run(what, func(t *testing.T) {
			d := newDisk(t)
			old, erased := d.trash(1, 0), d.condemned(test.size, test.depth)
			if !test.late {
				d.coming[erased] = int64(test.size)
			}
			d.wantKept(old, true)
			d.free = 97 * mib
			d.wantKept(old, test.kept)
		})
	}
}

// TestMinFreeDeadlines checks that each erased volume is waited for as long as any other: no longer, and no shorter.
func TestMinFreeDeadlines(t *testing.T) {
	for what, test := range map[string]struct {
		first, second int
		wait          time.Duration
	}{
		"a tiny one follows":  {4 * mib, 1, diskusage.FreeTimeout},
		"a large one follows": {4 * mib, 4 * mib, time.Minute + diskusage.FreeTimeout},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDisk(t)
				d.free = 97 * mib
				old := d.trash(1, 0)
				d.condemned(test.first, 0)
				d.wantKept(old, true)
				pass(time.Minute)
				d.condemned(test.second, 0)
				d.wantKept(old, true)
				pass(test.wait - time.Minute - time.Second)
				d.wantKept(old, true)
				pass(time.Second)
				d.wantKept(old, false)
			})
		})
	}
}

// TestMinFreeAddsUp has two erased volumes that are only enough together.
func TestMinFreeAddsUp(t *testing.T) {
	d := newDisk(t)
	old := d.trash(1, 0)
	for range 2 {
		d.condemned(2*mib, 0)
		d.wantKept(old, true)
		d.free = 99 * mib
	}
	d.free = 97 * mib
	d.wantKept(old, true)
}

// TestMinFreeSpares lists the volumes in MiB, the oldest first. The newest has only just been deleted.
func TestMinFreeSpares(t *testing.T) {
	for what, test := range map[string]struct {
		sizes           []int
		missing         int64
		postponed, deep int // a volume's number, from 1
		kept            []int
	}{
		"the newest is enough":      {sizes: []int{1, 1, 6}, missing: 5, kept: []int{1, 2}},
		"the older ones are enough": {sizes: []int{1, 1, 6}, missing: 2, kept: []int{3}},
		"the oldest adds the rest":  {sizes: []int{1, 1, 3, 6}, missing: 4, kept: []int{2, 4}},
		"nothing is enough":         {sizes: []int{1, 2}, missing: 9},
		"the large one has to stay": {sizes: []int{1, 6}, missing: 5, postponed: 2, kept: []int{2}},
		"the oldest has to stay":    {sizes: []int{6, 1, 6}, missing: 5, postponed: 1, kept: []int{1, 2}},
		"one only seems to be huge": {sizes: []int{2, 2, 6}, missing: 4, deep: 2, kept: []int{3}},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDisk(t)
				var volumes []place
				for i, size := range test.sizes {
					d.sweep(t.Context())
					pass(time.Second)
					depth := 0
					if i+1 == test.deep {
						depth = 205
					}
					volumes = append(volumes, d.trash(size*mib, depth))
				}
				if test.postponed > 0 {
					must(t, d.Postpone(t.Context(), volumeapi.Target{Path: volumes[test.postponed-1].trashed()}))
				}
				d.free = (100 - test.missing) * mib
				d.sweep(t.Context())
				var kept []int
				for i, p := range volumes {
					if exists(p.trashed()) {
						kept = append(kept, i+1)
					}
				}
				if !slices.Equal(kept, test.kept) {
					t.Errorf("kept %v, want %v", kept, test.kept)
				}
			})
		})
	}
}
