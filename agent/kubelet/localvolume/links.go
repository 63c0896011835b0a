package localvolume

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/paths"
	"skiff/internal/host/mounts"
)

// Applications often share a tree: one has /srv/media, and another /srv/media/downloads. The first can replace the
// directory of the second by a link to any file of the node.

// follow returns where the path of a folder leads. It refuses one whose disk is missing, or that leads through a link
// in the folder of a volume.
func (m *Manager) follow(folder string) (string, error) {
	if err := mounts.CheckPresent(m.absolute(folder)); err != nil {
		return "", err
	}
	return paths.Follow(m.absolute(folder), func(link string) error {
		if slices.ContainsFunc(m.trees(), func(t tree) bool { return t.has(link) }) {
			return fmt.Errorf("%s %w", link, paths.ErrPlanted)
		}
		return nil
	})
}

// Exposed returns where the path of a hostPath or local volume leads if containers can change that, and otherwise "". A link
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
			return "", fmt.Errorf("%s %w", links[i], paths.ErrPlanted)
		}
		if i >= 0 || t.has(target) {
			exposed = target
		}
	}
	return exposed, nil
}

// A tree is the folder of one of the node's volumes.
type tree struct {
	// path is where it was last mounted from.
	path string
	// isPartial is true for an application's own folder, of which containers only have parts.
	isPartial bool
}

// has reports whether a path without links is below the tree's top.
func (t tree) has(path string) bool { return paths.Within(filepath.Dir(path), t.path) }

// trees touches none of the folders: one may be on a NAS that hangs, or have been replaced by a link to /.
func (m *Manager) trees() (all []tree) {
	for folder, path := range m.mountedFolders() {
		all = append(all, tree{path, !filepath.IsAbs(folder)})
	}
	return all
}

// foldersFile has the result of mountedFolders, if a folder is behind a link of the administrator.
func (m *Manager) foldersFile() string { return filepath.Join(m.cfg.DataDir, "agent", "folders.json") }

// mountedFolders returns the path without links for the folder of each volume.
func (m *Manager) mountedFolders() map[string]string {
	var known map[string]string
	_ = atomicfile.ReadJSON(m.foldersFile(), &known) // the next mount writes it again
	all := map[string]string{}
	places, _ := m.dirs[0].list("", "") // where locateFolder puts them; it may not exist yet
	for _, p := range places {
		if folder := p.folder(); folder != "" {
			all[folder] = cmp.Or(known[folder], m.absolute(folder))
		}
	}
	return all
}

// noteMounted records the path of a volume's folder. The caller holds m.mu.
func (m *Manager) noteMounted(folder, path string) error {
	all := m.mountedFolders()
	if all[folder] == path {
		return nil
	}
	all[folder] = path
	return cmp.Or(os.MkdirAll(filepath.Dir(m.foldersFile()), 0o700), atomicfile.WriteJSON(m.foldersFile(), all))
}
