package manifests

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"skiff/internal/texts"
	"skiff/server/manifests/fileset"
)

// Overview describes the cluster's files.
type Overview struct {
	Files      []StoredFile      `json:"files"`
	LeftBehind []LeftObject      `json:"leftBehind"`
	Problems   []fileset.Problem `json:"problems"`
	// Removing are the names of removed files whose objects may still be created or changed, by a reconcile that began before.
	Removing []string `json:"removing,omitempty"`
}

// StoredFile is a manifest or a chart archive in the store.
type StoredFile struct {
	// Name is the path in a data directory, Size in bytes.
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`
	// Server is where this version came from, and Time when.
	Server string    `json:"server"`
	Time   time.Time `json:"time"`
	// Copies are the servers that have this version in their folders, Stale those that have another one.
	Copies []string `json:"copies,omitempty"`
	Stale  []string `json:"stale,omitempty"`
	// Application is set for a Compose application. Its content is an application.Bundle.
	Application *fileset.App `json:"application,omitempty"`
}

// LeftObject is an object that is in no file any more, and was not deleted.
type LeftObject struct {
	Object string `json:"object"`
	File   string `json:"file"`
	Reason string `json:"reason"`
}

// overview gets the error of Sync.
func (c *Cluster) overview(ctx context.Context, unsynced error) (*Overview, error) {
	files, err := c.Set.Files(ctx)
	if err != nil {
		return nil, err
	}
	o := &Overview{Files: []StoredFile{}, LeftBehind: []LeftObject{}}
	for _, f := range files.Sorted() {
		if f.Stored() {
			o.Files = append(o.Files, c.describe(f))
		}
	}
	if o.Problems, err = c.allProblems(ctx, files); err != nil {
		return nil, err
	}
	if unsynced != nil && !errors.Is(unsynced, fileset.ErrChanged) {
		o.Problems = append(o.Problems, fileset.NewProblem("this server cannot store its manifests and chart archives", unsynced.Error(), "it will retry; see its log"))
	}
	return o, c.addDrift(ctx, o, files)
}

func (c *Cluster) describe(f *fileset.File) StoredFile {
	d := StoredFile{Name: f.Name, Size: f.Size, SHA256: f.Digest(), Server: f.Server, Time: f.Time, Application: f.App}
	for _, server := range slices.Sorted(maps.Keys(f.Copies)) {
		switch sum := f.Copies[server]; {
		case !c.IsServer(server) || sum == fileset.Missing:
		case sum == f.Sum:
			d.Copies = append(d.Copies, server)
		default:
			d.Stale = append(d.Stale, server)
		}
	}
	return d
}

// allProblems returns what the leader and the servers have found, and the copies that differ from the cluster's.
func (c *Cluster) allProblems(ctx context.Context, files fileset.Files) ([]fileset.Problem, error) {
	found, err := fileset.Load[[]fileset.Problem](ctx, c.Set, problemsKey)
	if err != nil {
		return nil, err
	}
	reports, err := c.Set.Reports(ctx)
	if err != nil {
		return nil, err
	}
	legacy, err := legacyRecords(ctx, c.Client)
	if err != nil {
		return nil, err
	}
	list := found[""]
	for _, server := range slices.Sorted(maps.Keys(reports)) {
		if r := reports[server]; c.IsServer(server) {
			list = slices.Concat(list, r.Problems, copyProblems(files, server, r.DataDir, func(name string) bool { return legacy[name] != nil }))
		}
	}
	for _, f := range files.Sorted() {
		list = append(list, dataProblems(f)...)
	}
	for _, name := range slices.Sorted(maps.Keys(legacy)) {
		if from := legacy[name].Data[keyServer]; !files.Get(name).Known() {
			list = append(list, fileset.NewProblem(fileset.Title(name)+" is in effect, but not stored in the cluster yet", "an earlier version of Skiff applied it from "+from,
				"upgrade "+from+"; if its copy is lost, put the file on a server or edit it there, or run `skiff manifest remove "+shortName(name)+"`"))
		}
	}
	return append([]fileset.Problem{}, list[:min(len(list), fileset.MaxProblems)]...), nil // in JSON, a list
}

// shortName returns a name as the commands also take it.
func shortName(name string) string {
	if short := strings.TrimPrefix(name, fileset.Manifests); !strings.HasPrefix(short, fileset.Manifests) && !strings.HasPrefix(short, fileset.Static) {
		return short
	}
	return name
}

// copyProblems returns the differences between a server's folders and the set.
func copyProblems(files fileset.Files, server, dataDir string, isLegacy func(string) bool) (list []fileset.Problem) {
	var missing []string
	for _, f := range files.Sorted() {
		path, title := filepath.Join(dataDir, f.Name), fileset.Title(f.Name)
		switch sum := f.Copies[server]; {
		case sum == "" || sum == f.Sum || !f.Known() && isLegacy(f.Name):
		case sum == fileset.Missing:
			if f.Stored() {
				missing = append(missing, shortName(f.Name))
			}
		case f.Stored():
			list = append(list, fileset.Problem{
				What: fmt.Sprintf("%s has a stale copy of %s, which is not used: the cluster's version is from %s", server, title, f.Server),
				Do:   fmt.Sprintf("on %s, update it with `skiff manifest export --force --to %s %s`; if this copy is the right one, edit it (a comment is enough)", server, dataDir, shortName(f.Name)),
			})
		case fileset.IsApplication(f.Name):
			list = append(list, fileset.Problem{
				What: fmt.Sprintf("%s has a copy of %s, which is not used: the cluster does not have it any more", server, title),
				Do:   fmt.Sprintf("on %s, delete the Compose file in %s, or use it with `skiff manifest apply %s`", server, filepath.Dir(path), filepath.Dir(shortName(f.Name))),
			})
		default:
			list = append(list, fileset.Problem{
				What: fmt.Sprintf("%s has a stale copy of %s, which is not used: the cluster does not have this file any more", server, title),
				Do:   fmt.Sprintf("on %s, move %s out of the folder, or `touch` it to use it", server, path),
			})
		}
	}
	if len(missing) > 0 {
		list = append(list, fileset.Problem{
			What: fmt.Sprintf("the folder on %s that had %s is empty, missing or replaced, so nothing was deleted", server, texts.Some(missing, 3)),
			Do:   fmt.Sprintf("mount its disk, get the files back with `skiff manifest export --to %s`, or remove them from the cluster with `skiff manifest remove NAME`", dataDir),
		})
	}
	return list
}
