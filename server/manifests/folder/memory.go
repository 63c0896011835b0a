package folder

import (
	"maps"
	"path"
	"path/filepath"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/server/manifests/fileset"
)

// memory is what a server saw in its folders last time. It is on the server's disk, with the files,
// because a restore sets the store back, and would make each newer file look like a change.
type memory struct {
	// Owner names the cluster and the server. The memory of another one says nothing. It is "" after MarkUntouched.
	Owner string           `json:"owner"`
	Files map[string]seen  `json:"files"`
	Dirs  map[string]dirID `json:"dirs"`
	// Apps are the folders that are, or were, those of applications. It is replaced, not changed.
	Apps map[string]bool `json:"apps,omitempty"`
}

type seen struct {
	// Sum is "" if the file could not be read.
	Sum string `json:"sum"`
	// Found means that nobody was seen to put the file there, and the cluster has not been asked about it yet.
	Found bool `json:"found,omitempty"`
	// Missing means that the file has disappeared in a way that does not remove it from the cluster.
	Missing bool `json:"missing,omitempty"`
	// Dismissed means that the file was deleted while that had no effect. It must not get one from a restore.
	Dismissed bool `json:"dismissed,omitempty"`
	// Inputs is that of localFile. Partial means that the Sum of an application may not cover all of its inputs.
	Inputs  string `json:"inputs,omitempty"`
	Partial bool   `json:"partial,omitempty"`
}

func newMemory(s *scan, found bool) memory {
	m := memory{Files: map[string]seen{}, Dirs: s.dirs, Apps: s.memory.Apps}
	for name, f := range s.files {
		// A further archive changes no object, and the backups of earlier versions have none.
		m.Files[name] = seen{Sum: f.sum, Found: found || f.sum == "" || !isManifest(name), Partial: fileset.IsApplication(name)}
	}
	return m
}

// MarkUntouched makes everything in the folders of a stopped server count as untouched, so that its next start
// does not change the cluster's files. A restore calls it.
func MarkUntouched(dataDir string) error {
	old, _ := loadMemory(dataDir, "") // whoever's it is
	m := newMemory(scanFolders(dataDir, memory{Apps: old.Apps}, nil), false)
	return m.save(dataDir)
}

// loadMemory returns false if there is no usable memory.
func loadMemory(dataDir, owner string) (m memory, ok bool) {
	err := atomicfile.ReadJSON(filepath.Join(dataDir, datadir.SeenFile), &m)
	return m, err == nil && m.Files != nil && (m.Owner == owner || m.Owner == "")
}

func (m *memory) save(dataDir string) error {
	return atomicfile.WriteJSON(filepath.Join(dataDir, datadir.SeenFile), m)
}

func (m *memory) clone() memory { return memory{m.Owner, maps.Clone(m.Files), m.Dirs, m.Apps} }

func (m *memory) equal(o memory) bool {
	return m.Owner == o.Owner && maps.Equal(m.Files, o.Files) && maps.Equal(m.Dirs, o.Dirs) && maps.Equal(m.Apps, o.Apps)
}

// continuity says how a folder is related to the one that was at its path last time.
type continuity int

const (
	// replaced is a folder that was mounted, unmounted, restored or copied. Its differences are nobody's order.
	replaced continuity = iota
	// relinked is a folder that somebody has pointed a link to.
	relinked
	same
)

// continuityOf compares the nearest folder of a file that exists both in the memory and now.
func (m *memory) continuityOf(name string, s *scan) continuity {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		was, existed := m.Dirs[dir]
		is, exists := s.dirs[dir]
		switch {
		case !existed || !exists:
			continue
		case was.Inode == 0 || is.Inode == 0:
		case was == is:
			return same
		case was.Target != is.Target && was.Target != "" && is.Target != "":
			return relinked
		}
		break
	}
	return replaced
}
