package images

import (
	"cmp"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"skiff/internal/files/atomicfile"
)

// imported records an archive's file properties and the names of its images.
type imported struct {
	Size  int64    `json:"size"`
	Mtime int64    `json:"mtime"`
	Inode uint64   `json:"inode"`
	Names []string `json:"names,omitempty"`
	// Broken archives are not imported again until they change.
	Broken bool   `json:"broken,omitempty"`
	Error  string `json:"error,omitempty"`
}

func (i imported) same(o imported) bool {
	return i.Size == o.Size && i.Mtime == o.Mtime && i.Inode == o.Inode
}

func fingerprint(info os.FileInfo) imported {
	i := imported{Size: info.Size(), Mtime: info.ModTime().UnixNano()}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		i.Inode = st.Ino
	}
	return i
}

// record maps file names to imported archives.
type record map[string]imported

// loadRecord reads the record. If it is missing or damaged, loadRecord returns an empty one;
// importing all archives again is harmless.
func loadRecord(path string) record {
	r := record{}
	data, err := os.ReadFile(path)
	if err != nil || json.Unmarshal(data, &r) != nil {
		return record{}
	}
	return r
}

// save writes the record if it differs from old.
func (r record) save(path string, old record) error {
	if maps.EqualFunc(r, old, func(a, b imported) bool {
		return a.same(b) && a.Broken == b.Broken && a.Error == b.Error && slices.Equal(a.Names, b.Names)
	}) {
		return nil
	}
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, data, 0o600)
}

// Failed returns the errors of the archives whose last import has failed, and that are still unchanged.
func (d *DirImporter) Failed() (texts []string) {
	for name, archive := range loadRecord(d.Record) {
		path := filepath.Join(d.Dir, name)
		if info, err := os.Stat(path); err == nil && archive.Broken && archive.same(fingerprint(info)) {
			texts = append(texts, cmp.Or(archive.Error, path))
		}
	}
	slices.Sort(texts)
	return texts
}
