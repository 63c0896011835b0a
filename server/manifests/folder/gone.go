package folder

import (
	"context"
	"maps"
	"slices"
	"time"

	"skiff/server/manifests/fileset"
)

// findGone returns the remembered files that are not there, and finds those of them that were moved.
func (p *pass) findGone() (gone []string) {
	added := map[string][]string{} // by sum
	for _, name := range slices.Sorted(maps.Keys(p.scan.files)) {
		if _, remembered := p.memory.Files[name]; !remembered && p.scan.files[name].sum != "" {
			added[p.scan.files[name].sum] = append(added[p.scan.files[name].sum], name)
		}
	}
	missing := map[string]bool{}
	p.moved = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(p.memory.Files)) {
		if _, there := p.scan.files[name]; there || p.ignores(name, p.scan) {
			continue
		}
		if gone, missing[name] = append(gone, name), true; !p.missing[name] {
			p.lostAt = time.Now()
		}
		p.written[name] = stamp{}
		sum := p.memory.Files[name].Sum
		if to := added[sum]; len(to) > 0 && isManifest(to[0]) == isManifest(name) {
			p.moved[name], added[sum] = to[0], to[1:]
		}
	}
	p.missing = missing
	return gone
}

// origin returns the name that a file was moved from, "" if it was not.
func (p *pass) origin(name string) string {
	for from, to := range p.moved {
		if to == name {
			return from
		}
	}
	return ""
}

// handleGone removes a file from the cluster if somebody has removed its current version from a folder that is
// otherwise intact. Anything else may be a missing disk, or somebody who tidies up.
func (p *pass) handleGone(ctx context.Context, name string) error {
	was, file, server := p.memory.Files[name], p.files.Get(name), p.cfg.Server
	intact := p.memory.continuityOf(name, p.scan) == same
	left := goneAfter - time.Since(p.lostAt)
	switch to, moved := p.moved[name]; {
	case was.Dismissed || !file.Stored() || was.Sum != file.Sum || file.Copies[server] == "" || !moved && p.isSpare(file):
		stale := file.Stored() && file.Copies[server] != "" && was.Sum != file.Sum
		if err := p.cfg.Set.SetCopy(ctx, file, server, ""); err != nil {
			return err
		}
		if stale {
			p.cfg.Logger.Info("a stale copy was removed, the file stays in the cluster", "file", name)
		}
		// If it comes back at once, it is still the same copy.
		if left > 0 && !moved {
			was.Dismissed = true
			p.memory.Files[name] = was
			p.retryAfter(left)
		} else {
			p.forget(name)
		}
		return nil
	case moved && (intact || isManifest(name)) && p.files.Get(to).Sum == was.Sum:
	case moved && file.App != nil: // the new one has been refused
		return nil
	case was.Missing || !intact || file.Guarded && p.scan.appOf(name) != "" || p.scan.emptied(name):
		if !was.Missing {
			p.cfg.Logger.Warn("the folder of a file is empty, missing or replaced, so the file stays in the cluster; `skiff manifest remove` removes it", "file", name)
		}
		p.memory.Files[name] = seen{Sum: was.Sum, Inputs: was.Inputs, Missing: true}
		return p.cfg.Set.SetCopy(ctx, file, server, fileset.Missing)
	case left > 0:
		p.retryAfter(left)
		return nil
	default:
		if objects, err := p.storedObjects(ctx, name); err != nil || p.postpones(change{name, objects}) {
			return err
		}
	}
	if err := p.cfg.Set.Remove(ctx, file, server); err != nil {
		return err
	}
	p.forget(name)
	p.cfg.Logger.Info("file removed from the cluster", "file", name)
	return nil
}

// isSpare reports whether an application runs on another server, which has its current version.
func (p *pass) isSpare(file *fileset.File) bool {
	return file.App != nil && file.App.Node != p.cfg.Server && file.Copies[file.App.Node] == file.Sum && p.cfg.Applications.IsServer(file.App.Node)
}

func (p *pass) forget(name string) {
	delete(p.memory.Files, name)
	delete(p.missing, name)
	delete(p.written, name)
}
