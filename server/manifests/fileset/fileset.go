// Package fileset keeps the cluster's one set of manifests and chart archives in the store.
//
//	set := fileset.Set{Store: keys.Store()}
//	files, err := set.Files(ctx)
//	err = set.Put(ctx, files.Get("manifests/web.yaml"), version, content)
//
// The files are not objects of the API, so that no permission for a resource gives access to them.
// Their content is split into chunks, because the size of a transaction is limited.
package fileset

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"skiff/internal/files/datadir"
	"skiff/internal/protocol/compose"
	"skiff/store"
)

const (
	// Manifests and Static are the beginnings of the files' names, which are paths in a data directory.
	Manifests, Static = datadir.ManifestsDir + "/", datadir.StaticDir + "/"

	// Prefix is the prefix of all keys in the store. Their values must be encrypted.
	Prefix = "skiff.internal/files/"
	// inputPrefix has everything that Watch reports.
	inputPrefix   = Prefix + "input/"
	filesPrefix   = inputPrefix + "files/"
	reportsPrefix = inputPrefix + "reports/"

	// maxEarlier limits File.Earlier.
	maxEarlier = 32
	// Missing is the value in File.Copies of a server whose copy has disappeared, but was not removed.
	Missing = "missing"
)

// Version is the content of a file.
type Version struct {
	// Sum is the SHA-256 hash in hexadecimal, and Size the length in bytes.
	Sum  string `json:"sum,omitempty"`
	Size int64  `json:"size,omitempty"`
	// Server is where it came from, and Time when. Clocks may be wrong, so nothing depends on Time.
	Server string    `json:"server,omitempty"`
	Time   time.Time `json:"time,omitzero"`
	// App is set for a Compose application. Sum is then that of its inputs.
	App *App `json:"app,omitempty"`
}

// App describes a version of a Compose application.
type App struct {
	Namespace string `json:"namespace"`
	// Node is the server that has its data and its ports, and Dir its folder there.
	Node  string         `json:"node"`
	Dir   string         `json:"dir"`
	Ports []compose.Port `json:"ports,omitempty"`
	// Inputs are the files that the Compose files name, and Folders the directories that are volumes. They are relative to
	// Dir, unless they are outside of it.
	Inputs  []string `json:"inputs,omitempty"`
	Folders []string `json:"folders,omitempty"`
	// Volumes are the claims of its named volumes, as NAMESPACE/NAME. Displaced are those of earlier versions that new, empty
	// ones have replaced, until somebody accepts that.
	Volumes   []string `json:"volumes,omitempty"`
	Displaced []string `json:"displaced,omitempty"`
	// Anonymous has the image of each service that keeps anonymous volumes, by their directory: NAMESPACE/CLAIM/SERVICE.
	// Displaced can have such directories too.
	Anonymous map[string]string `json:"anonymous,omitempty"`
	// Writable is everything that its containers may write to, named likewise.
	Writable []string `json:"writable,omitempty"`
	// Exposed means that its containers can write to a file that it is converted from.
	Exposed  bool     `json:"exposed,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Digest is the SHA-256 hash of the content.
	Digest string `json:"digest"`
}

// ApplicationName returns the name of the application in a folder, whatever its Compose file is called.
func ApplicationName(dir string) string { return dir + "/compose.yaml" }

// IsApplication reports whether a name is a result of ApplicationName for a subfolder of the manifests.
func IsApplication(name string) bool {
	dir := path.Dir(name)
	return strings.HasPrefix(dir, Manifests) && name == ApplicationName(dir)
}

// Digest returns the SHA-256 hash of the content.
func (v Version) Digest() string {
	if v.App != nil {
		return v.App.Digest
	}
	return v.Sum
}

// File is what the cluster knows about a name.
type File struct {
	Name string `json:"-"`
	// Version is zero unless the file is stored.
	Version
	// Blob names the chunks.
	Blob string `json:"blob,omitempty"`
	// Removed is remembered for good, so that a copy on a server that returns does not undo it.
	Removed bool `json:"removed,omitempty"`
	// Guarded means that containers may have written to an application's Compose files. It outlasts a removal.
	Guarded bool `json:"guarded,omitempty"`
	// Earlier are the sums of the last versions before this one.
	Earlier []string `json:"earlier,omitempty"`
	// Copies has the sum of each server's copy, or Missing.
	Copies map[string]string `json:"copies,omitempty"`

	revision int64
}

// Stored reports whether the file is part of the set.
func (f *File) Stored() bool { return f.Sum != "" }

// Known reports whether the file is or was part of the set.
func (f *File) Known() bool { return f.Stored() || f.Removed }

// Files are files by name.
type Files map[string]*File

// Get returns a file, which it adds if the cluster knows nothing about the name.
func (all Files) Get(name string) *File {
	if all[name] == nil {
		all[name] = &File{Name: name}
	}
	return all[name]
}

// Sorted returns the files in the order of their names.
func (all Files) Sorted() []*File {
	return slices.SortedFunc(maps.Values(all), func(a, b *File) int { return strings.Compare(a.Name, b.Name) })
}

// Set reads and writes the files. Its writes fail with a *store.ConflictError if the file has changed
// since it was read, and otherwise update their argument.
type Set struct{ Store store.Store }

// Files returns everything that the cluster knows about files, including removed ones.
func (s Set) Files(ctx context.Context) (Files, error) {
	list, err := s.Store.List(ctx, filesPrefix, store.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("read the stored files: %w", err)
	}
	all := Files{}
	for _, item := range list.Items {
		f := all.Get(strings.TrimPrefix(item.Key, filesPrefix))
		if err := json.Unmarshal(item.Value, f); err != nil {
			return nil, fmt.Errorf("read the stored file %s: %w", f.Name, err)
		}
		f.revision = item.Revision
	}
	return all, nil
}

// SetCopy records the sum of a server's copy, "" for none.
func (s Set) SetCopy(ctx context.Context, f *File, server, sum string) error {
	if f.Copies[server] == sum {
		return nil
	}
	return s.commit(ctx, f, f.withCopy(server, sum))
}

// Remove removes a file from the set. server is the one whose copy was removed, "" for none.
func (s Set) Remove(ctx context.Context, f *File, server string) error {
	next := f.withCopy(server, "")
	next.replace(Version{}, "")
	return s.commit(ctx, f, next, deleteChunks(f.Blob, f.Size)...)
}

func (f *File) withCopy(server, sum string) File {
	next := *f
	next.Copies = map[string]string{}
	maps.Copy(next.Copies, f.Copies)
	if next.Copies[server] = sum; sum == "" {
		delete(next.Copies, server)
	}
	return next
}

func (f *File) replace(v Version, blob string) {
	if f.Stored() {
		f.Earlier = append([]string{f.Sum}, f.Earlier[:min(len(f.Earlier), maxEarlier-1)]...)
	}
	f.Version, f.Blob, f.Removed = v, blob, v.Sum == ""
}

// commit replaces f with next, in one transaction with others.
func (s Set) commit(ctx context.Context, f *File, next File, others ...store.Op) (err error) {
	op := store.Op{Key: filesPrefix + f.Name, Expect: f.revision}
	if next.Known() || len(next.Copies) > 0 {
		if op.Value, err = json.Marshal(next); err != nil {
			return err
		}
	}
	revisions, err := s.Store.Txn(ctx, append([]store.Op{op}, others...)...)
	if err != nil {
		return fmt.Errorf("store %s: %w", f.Name, err)
	}
	if next.revision = revisions[0]; op.Value == nil {
		next.revision = 0
	}
	*f = next
	return nil
}

// Touch makes Watch report a change.
func (s Set) Touch(ctx context.Context) error {
	_, err := s.Store.Txn(ctx, store.Op{Key: inputPrefix + "touched", Value: []byte(rand.Text()), Expect: store.AnyRevision})
	return err
}

// Watch calls changed at once, and after each change of a file or a report, until ctx ends or the store is closed.
func (s Set) Watch(ctx context.Context, changed func()) {
	for ctx.Err() == nil {
		w, err := s.Store.Watch(inputPrefix, s.Store.Revision())
		if errors.Is(err, store.ErrCompacted) {
			continue
		} else if err != nil {
			return
		}
		for ; err == nil; _, err = w.Next(ctx) {
			changed()
		}
		w.Close()
		if errors.Is(err, store.ErrClosed) {
			return
		}
	}
}
