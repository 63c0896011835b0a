package localvolume

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"skiff/internal/files/paths"
	"skiff/internal/host/mounts"
)

// Applications often share a tree: one has /srv/media, and another /srv/media/downloads. The first can replace the
// directory of the second by a link to any file of the node.

var errPlanted = errors.New("is a symbolic link that a container may have made: if it is yours, mount its target instead")

// follow returns where the path of a folder leads. It refuses one whose disk is missing, or that leads through a link
// in the folder of a volume.
func (m *Manager) follow(folder string) (string, error) {
	if err := mounts.CheckPresent(m.absolute(folder)); err != nil {
		return "", err
	}
	return paths.Follow(m.absolute(folder), func(link string) error {
		if slices.ContainsFunc(m.trees(), func(t tree) bool { return t.has(link) }) {
			return fmt.Errorf("%s %w", link, errPlanted)
		}
		return nil
	})
}

// Exposed returns where the path of a hostPath volume leads if containers can change that, and otherwise "". A link
// may only lead to what its maker has anyway, as those of certbot do from live to archive.
func (m *Manager) Exposed(path string) (string, error) {
	trees := m.trees()
	if len(trees) == 0 {
		return "", nil
	}
	var links []string
	target, err := paths.Follow(path, func(link string) error {
		links = append(links, link)
		return nil
	})
	if err != nil {
		return "", err
	}
	exposed := ""
	for _, t := range trees {
		i := slices.IndexFunc(links, t.has)
		if i >= 0 && (t.isPartial || !paths.Within(target, t.path)) {
			return "", fmt.Errorf("%s %w", links[i], errPlanted)
		}
		if i >= 0 || t.has(target) {
			exposed = target
		}
	}
	return exposed, nil
}

// A tree is the folder of one of the node's volumes.
type tree struct {
	// name is the absolute path as the user wrote it, and path where that leads.
	name, path string
	// isPartial is true for an application's own folder, of which containers only have parts.
	isPartial bool
}

// has reports whether a path without links is below the tree's top.
func (t tree) has(path string) bool { return paths.Within(filepath.Dir(path), t.path) }

func (m *Manager) trees() (all []tree) {
	places, _ := m.dirs[0].list("", "") // where locateFolder puts them; it may not exist yet
	for _, p := range places {
		if folder := p.folder(); folder != "" {
			all = append(all, tree{m.absolute(folder), paths.Resolve(m.absolute(folder)), !filepath.IsAbs(folder)})
		}
	}
	// A folder that has been replaced by a link to /etc is not mounted, and casts no doubt on the links there.
	return slices.DeleteFunc(slices.Clone(all), func(t tree) bool {
		return slices.ContainsFunc(all, func(outer tree) bool { return paths.Within(t.name, outer.name) && !paths.Within(t.path, outer.path) })
	})
}
