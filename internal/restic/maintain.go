package restic

import (
	"cmp"
	"context"
	"errors"
	"slices"
)

// Maintenance says what Maintain does.
type Maintenance struct {
	// Trees are those of all snapshots. What they do not use is removed.
	Trees []ID `json:"trees"`
	// The packs are divided into Parts, of which the one with the number Part is read back, and at least one pack.
	Part  uint32 `json:"part"`
	Parts uint32 `json:"parts"`
}

// Health is the result of Maintain.
type Health struct {
	// Incomplete are the trees that cannot be restored in full.
	Incomplete []ID `json:"incomplete,omitempty"`
	// DamagedPacks is the number of packs that were set aside.
	DamagedPacks int `json:"damagedPacks,omitempty"`
	// Read is the number of bytes that were read back, and Stored the size of all packs afterwards.
	Read   int64 `json:"read"`
	Stored int64 `json:"stored"`
}

var errWrongIndex = errors.New("the index does not match the packs")

// Maintain verifies a repository, and removes unused data. It can be interrupted at any time. The caller has an
// exclusive lock.
//
// What is intact in a damaged pack is saved, and the rest is then missing, so that the next backup sends it again.
// While a directory is missing, nothing is removed, because it may come back, and need any blob.
func (r *Repository) Maintain(ctx context.Context, m Maintenance, tempDir string) (h Health, err error) {
	attempt := func(trustIndex bool) error {
		b, err := r.blobs(ctx, tempDir, trustIndex)
		if err != nil {
			return err
		}
		defer b.Close()
		p := &pruner{Writer: b.NewWriter(ctx), Health: &h, packs: slices.Clone(b.index.packs), complete: map[ID]bool{}}
		defer p.busy.Wait()
		if trustIndex {
			if err := p.verify(m); err != nil {
				return err
			}
		}
		if err := p.mark(m.Trees); err != nil {
			return err
		}
		if trustIndex && len(h.Incomplete) > 0 {
			return errWrongIndex
		}
		return p.prune()
	}
	if err = attempt(true); errors.Is(err, errWrongIndex) {
		err = attempt(false)
	}
	return h, err
}

type pruner struct {
	*Writer
	*Health
	// packs are those that were there at the start.
	packs []pack
	buf   Buffer
	// used has an element for each record of the index, and complete one for each tree that was visited.
	used     []bool
	complete map[ID]bool
	// blind is true if a tree could not be read.
	blind bool
}

func (p *pruner) verify(m Maintenance) error {
	damaged := p.unreadable
	for i, pack := range p.packs {
		if m.Parts == 0 || hashOf(pack.id)%m.Parts != m.Part%m.Parts && uint32(i) != m.Part%uint32(len(p.packs)) {
			continue
		}
		p.Read += pack.size
		err := p.verifyPack(pack)
		if errors.Is(err, ErrDamaged) {
			p.blocks = nil
			err = p.verifyPack(pack) // it may have happened on the way
		}
		if errors.Is(err, ErrDamaged) {
			damaged, err = append(damaged, pack.id), p.salvage(pack)
		}
		if err != nil {
			return err
		}
	}
	if len(damaged) == 0 {
		return nil
	}
	p.DamagedPacks = len(damaged)
	err := p.Flush()
	for i := 0; err == nil && i < len(damaged); i++ {
		err = p.repo.setAside(p.ctx, PackName(damaged[i]))
	}
	return cmp.Or(err, errWrongIndex)
}

func (p *pruner) verifyPack(pack pack) error {
	entries, err := p.repo.readHeader(p.ctx, pack.id, pack.size)
	for i := 0; err == nil && i < len(entries); i++ {
		_, err = p.loadFrom(p.ctx, pack, entries[i], &p.buf)
	}
	return err
}

// salvage copies the intact blobs of a pack.
func (p *pruner) salvage(pack pack) error {
	entries, err := p.index.entries(pack)
	for _, e := range entries {
		if err := p.copyBlob(pack, e); err != nil && !errors.Is(err, ErrDamaged) {
			return err
		}
	}
	return err
}

func (p *pruner) copyBlob(from pack, e entry) error {
	l, err := p.loadFrom(p.ctx, from, e, &p.buf)
	if err == nil {
		p.pack(e, l.stored)
	}
	return cmp.Or(context.Cause(p.ctx), err)
}

func (p *pruner) mark(trees []ID) error {
	p.used, p.Incomplete = make([]bool, p.index.count), nil
	for _, id := range trees {
		if complete, err := p.markTree(id, 0); err != nil {
			return err
		} else if !complete {
			p.Incomplete = append(p.Incomplete, id)
		}
	}
	return nil
}

func (p *pruner) markTree(id ID, depth int) (complete bool, err error) {
	if complete, visited := p.complete[id]; visited {
		return complete, nil
	}
	if depth > MaxDepth+1 {
		return false, ErrTooDeep
	}
	complete = true
	markBlob := func(h Handle) error {
		copies, err := p.index.find(h)
		for _, at := range copies {
			p.used[at.number] = true
		}
		complete = complete && len(copies) > 0
		return err
	}
	err = cmp.Or(markBlob(Handle{id, Tree}), p.EachNode(p.ctx, id, func(n *Node) (err error) {
		if n.Type == Dir {
			below, err := p.markTree(n.Subtree, depth+1)
			complete = complete && below
			return err
		}
		for i := 0; err == nil && i < len(n.Content); i++ {
			err = markBlob(Handle{n.Content[i], Data})
		}
		return err
	}))
	if errors.Is(err, ErrDamaged) {
		complete, p.blind, err = false, true, nil
	}
	p.complete[id] = complete
	return complete, err
}
