package manifests

import (
	"context"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/server/manifests/fileset"
)

// recordsPrefix is followed by the name of a manifest.
const recordsPrefix = fileset.Prefix + "records/"

// fileRecord lists the objects that were applied from a file, in the order of the file.
type fileRecord struct {
	file    string
	Objects []identity `json:"objects,omitempty"`
	// Left are the objects that the file no longer has, and that were not deleted.
	Left []leftObject `json:"left,omitempty"`
	// Removed means that the controller has seen the file's removal, so that it will not create Objects any more.
	Removed bool `json:"removed,omitempty"`
}

type leftObject struct {
	Object identity  `json:"object"`
	UID    types.UID `json:"uid"`
	Reason string    `json:"reason"`
}

// loadRecords returns the records, sorted by file.
func loadRecords(ctx context.Context, set fileset.Set) (all []*fileRecord, err error) {
	stored, err := fileset.Load[*fileRecord](ctx, set, recordsPrefix)
	if err != nil {
		return nil, fmt.Errorf("read the records of applied manifests: %w", err)
	}
	for file, rec := range stored {
		rec.file = file
		all = append(all, rec)
	}
	slices.SortFunc(all, func(a, b *fileRecord) int { return strings.Compare(a.file, b.file) })
	return all, nil
}

// save stores the record with these objects, if that changes it. An empty record is deleted.
func (r *fileRecord) save(ctx context.Context, set fileset.Set, objects []identity) error {
	next := &fileRecord{Objects: objects, Left: r.Left, Removed: r.Removed && len(objects) > 0}
	if len(objects) == 0 && len(r.Left) == 0 {
		next = nil
	}
	if err := fileset.Save(ctx, set, recordsPrefix+r.file, next); err != nil {
		return fmt.Errorf("record the applied objects: %w", err)
	}
	r.Objects = objects
	return nil
}

// isGone reports whether the object is known not to exist any more.
func (l leftObject) isGone(ctx context.Context, o objects) bool {
	live, _, err := o.get(ctx, l.Object)
	return err == nil && (live == nil || live.GetUID() != l.UID)
}

func preconditions(o metav1.Object) *metav1.Preconditions {
	return &metav1.Preconditions{UID: new(o.GetUID()), ResourceVersion: new(o.GetResourceVersion())}
}

func (r *fileRecord) forgetLeft(obsolete func(leftObject) bool) {
	r.Left = slices.DeleteFunc(r.Left, obsolete)
}
