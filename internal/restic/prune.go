package restic

import (
	"errors"
	"slices"
)

const (
	// A pack is rewritten if more than 1/wasteShare of it is unused, or if there are many small ones.
	wasteShare, smallPack, manyFiles = 4, packSize / 8, 20
	// repackBatch is the number of packs that are rewritten before they are removed. It bounds the space that this needs.
	repackBatch = 16
)

// prune removes what is not marked as used. A pack goes only when its used blobs are in others. The index comes last,
// so that this frees space on a full disk, and until then has packs that are missing, which Blobs ignores.
func (p *pruner) prune() error {
	keep, unused, rewrite, err := p.plan()
	if err != nil {
		return err
	}
	for _, pack := range keep {
		p.Stored += pack.size
	}
	if len(keep) == len(p.packs) && !p.outdated && len(p.unlisted) == 0 && len(p.indexFiles) < manyFiles+len(p.used)/maxEntries {
		return nil
	}
	p.unlisted = nil
	if err := p.remove(unused); err != nil {
		return err
	}
	for batch := range slices.Chunk(rewrite, repackBatch) {
		damaged, err := p.repack(batch)
		if keep = append(keep, damaged...); err != nil {
			return err
		}
	}
	p.Stored, p.unlisted = p.Stored+p.Added(), keep
	err = p.Flush()
	for i := 0; err == nil && i < len(p.indexFiles); i++ {
		err = p.repo.Store.Remove(p.ctx, "index/"+p.indexFiles[i].String())
	}
	return err
}

func (p *pruner) plan() (keep, unused, rewrite []pack, err error) {
	if p.blind {
		return p.packs, nil, nil, nil
	}
	var small []pack
	for _, pack := range p.packs {
		entries, err := p.index.entries(pack)
		if err != nil {
			return nil, nil, nil, err
		}
		var waste int64
		used := p.used[pack.first:pack.end]
		for i, e := range entries {
			if !used[i] {
				waste += int64(e.Length)
			}
		}
		switch {
		case !slices.Contains(used, true):
			unused = append(unused, pack)
		case waste > pack.size/wasteShare:
			rewrite = append(rewrite, pack)
		case pack.size < smallPack && len(entries) < maxEntries/2:
			small = append(small, pack)
		default:
			keep = append(keep, pack)
		}
	}
	if len(small) < manyFiles {
		keep = append(keep, small...)
	} else {
		rewrite = append(rewrite, small...)
	}
	return keep, unused, rewrite, p.checkIndex(slices.Concat(unused, rewrite))
}

// checkIndex compares the index with the headers of packs. A node can write any index, but must not make old backups disappear.
func (p *pruner) checkIndex(packs []pack) error {
	for _, pack := range packs {
		listed, err := p.index.entries(pack)
		if err != nil {
			return err
		}
		if actual, err := p.repo.readHeader(p.ctx, pack.id, pack.size); err == nil && !slices.Equal(listed, actual) {
			return errWrongIndex
		} else if err != nil && !errors.Is(err, ErrDamaged) {
			return err
		}
	}
	return nil
}

// repack replaces packs by new ones with their used blobs. It leaves damaged ones to verify.
func (p *pruner) repack(packs []pack) (damaged []pack, err error) {
	var copied []pack
	for _, pack := range packs {
		entries, err := p.index.entries(pack)
		for i := 0; err == nil && i < len(entries); i++ {
			if p.used[int(pack.first)+i] {
				err = p.copyBlob(pack, entries[i])
			}
		}
		switch {
		case errors.Is(err, ErrDamaged):
			damaged = append(damaged, pack)
		case err != nil:
			return nil, err
		default:
			copied = append(copied, pack)
		}
	}
	if err := p.Flush(); err != nil {
		return nil, err
	}
	return damaged, p.remove(copied)
}

func (p *pruner) remove(packs []pack) (err error) {
	for i := 0; err == nil && i < len(packs); i++ {
		err = p.repo.Store.Remove(p.ctx, PackName(packs[i].id))
	}
	return err
}
