package manifests

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// errDirMissing means that a directory with applied manifests no longer exists. This may be a
// mistake or an unmounted disk, so the objects must not be deleted.
var errDirMissing = errors.New("the directory is missing, so its objects are kept; create an empty directory to delete them")

// syncState is the state of a reconcile.
type syncState struct {
	*reconciler
	recorded []*fileRecord
	kinds    *kinds
	problems []problem
	counts   map[string]*count
	// wait is the time until the next reconcile, which checks whether missing files are still
	// missing.
	wait time.Duration
}

// count contains the number of changes for one file.
type count struct{ created, changed, removed int }

func (p *syncState) problem(x problem) { p.problems = append(p.problems, x) }

func (p *syncState) count(file string) *count {
	if p.counts[file] == nil {
		p.counts[file] = &count{}
	}
	return p.counts[file]
}

// log logs the changes for each file, if any.
func (p *syncState) log() {
	for _, file := range slices.Sorted(maps.Keys(p.counts)) {
		c := p.counts[file]
		p.Logger.Info("manifest applied", "file", file, "created", c.created, "changed", c.changed, "removed", c.removed)
	}
}

// run makes as many changes as possible and adds errors to problems.
func (p *syncState) run(ctx context.Context) error {
	var err error
	if p.recorded, err = p.records().load(ctx); err != nil {
		return err
	}
	files, err := readDir(p.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		if slices.ContainsFunc(p.recorded, func(r *fileRecord) bool { return r.server == p.Server }) {
			return fmt.Errorf("%s: %w", p.Dir, errDirMissing)
		}
		return nil
	}
	if err != nil {
		return err
	}
	if len(files) == 0 && len(p.recorded) == 0 {
		return nil
	}
	if p.kinds, err = servedKinds(ctx, p.Client.Discovery()); err != nil {
		return err
	}
	found := p.resolve(files)
	p.holdMissing(found)
	p.execute(ctx, files, makePlan(found, p.own(files)))
	return nil
}

// resolve finds the resources of the documents in each file. Files with a problem are held.
func (p *syncState) resolve(files []file) directory {
	f := directory{read: map[string][]*item{}, held: map[string]bool{}, missing: map[string]bool{}}
	for i := range files {
		name := files[i].name
		if err := p.problemOf(&files[i]); err != nil {
			f.held[name] = true
			busy := errors.Is(err, errBeingWritten)
			p.problem(problem{file: name, text: err.Error(), transient: busy, retry: busy})
			continue
		}
		f.read[name] = nil
		for _, d := range files[i].documents {
			it, err := p.kinds.resolve(name, d)
			if errors.Is(err, errUnserved) && p.tries < 3 && slices.Contains(p.ExpectedGroups, d.gvk.Group) {
				p.problem(awaitsDefinitions(name))
				continue
			}
			if err != nil {
				p.problem(problem{file: name, text: fmt.Sprintf("document %d, %s %s: %v", d.number, d.gvk.Kind, d.name, err), retry: true, unserved: errors.Is(err, errUnserved)})
				continue
			}
			f.read[name] = append(f.read[name], it)
		}
	}
	return f
}

// problemOf returns the reason why a file must not be applied. An empty file may be the result of a
// power failure or a full disk. To delete its objects, users must remove the file.
func (p *syncState) problemOf(f *file) error {
	if f.problem != nil || len(f.documents) > 0 {
		return f.problem
	}
	if i := p.find(f.name); i >= 0 && len(p.recorded[i].objects) > 0 {
		return errors.New("is empty, so its objects are kept; remove the file to delete them")
	}
	return nil
}

// holdMissing finds recorded files of this server that no longer exist. Until goneAfter has passed,
// they are marked as missing; after that, they count as files without documents.
func (p *syncState) holdMissing(f directory) {
	was, now := p.missing, p.Clock.Now()
	p.missing = map[string]time.Time{}
	for _, r := range p.recorded {
		if _, there := f.read[r.file]; there || f.held[r.file] || r.server != p.Server {
			continue
		}
		since, known := was[r.file]
		if !known {
			since = now
		}
		p.missing[r.file] = since
		if left := goneAfter - now.Sub(since); left > 0 {
			f.missing[r.file] = true
			p.wait = max(p.wait, left)
			continue
		}
		f.read[r.file] = nil
	}
}

// own returns the records of files that are or were in this directory.
func (p *syncState) own(files []file) []*fileRecord {
	return slices.DeleteFunc(slices.Clone(p.recorded), func(r *fileRecord) bool {
		return r.server != p.Server && !slices.ContainsFunc(files, func(f file) bool { return f.name == r.file })
	})
}

// execute first records the objects that it is going to create, so that none is lost. It then
// applies documents, deletes unwanted objects and updates the records.
func (p *syncState) execute(ctx context.Context, files []file, plan plan) {
	p.problems = append(p.problems, plan.problems...)
	failed := map[string]bool{}
	for file, objects := range plan.wanted {
		rec := p.recordOf(file)
		failed[file] = !p.saveRecord(ctx, rec, union(objects, rec.objects))
	}
	for _, it := range plan.apply {
		if !failed[it.file] && ctx.Err() == nil {
			p.apply(ctx, it)
		}
	}
	left, incomplete := map[string][]identity{}, p.failedFiles(files)
	for _, rm := range plan.remove {
		if ctx.Err() != nil || p.postpones(rm, incomplete) || !p.remove(ctx, rm) {
			left[rm.file] = append(left[rm.file], rm.identity)
		}
	}
	for file, objects := range plan.wanted {
		if !failed[file] {
			p.saveRecord(ctx, p.recordOf(file), union(objects, left[file]))
		}
	}
}

// find returns the index of a file's record, or -1 if there is none.
func (p *syncState) find(file string) int {
	return slices.IndexFunc(p.recorded, func(r *fileRecord) bool { return r.file == file })
}

// eventObject returns the object for events about a file.
func (p *syncState) eventObject(file string) *corev1.ConfigMap {
	if i := p.find(file); i >= 0 && p.recorded[i].stored != nil {
		return p.recorded[i].stored
	}
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: recordName(file)}}
}

func (p *syncState) recordOf(file string) *fileRecord {
	if i := p.find(file); i >= 0 {
		return p.recorded[i]
	}
	rec := &fileRecord{file: file}
	p.recorded = append(p.recorded, rec)
	return rec
}

func (p *syncState) saveRecord(ctx context.Context, rec *fileRecord, objects []identity) bool {
	err := p.records().save(ctx, rec, objects)
	if err != nil {
		p.problem(problem{file: rec.file, text: err.Error(), retry: true})
	}
	return err == nil
}

func (p *syncState) apply(ctx context.Context, it *item) {
	done, err := apply(ctx, p.Dynamic, it)
	switch {
	case err != nil:
		p.problem(problem{file: it.file, text: fmt.Sprintf("%s: %s", it, explain(err)), retry: true})
	case done == created:
		p.count(it.file).created++
	case done == changed:
		p.count(it.file).changed++
	}
	if err == nil && (done == created || done == changed) && it.identity.GroupKind == definitionKind {
		p.excuseUnserved()
	}
}

// excuseUnserved postpones the warnings about unserved kinds to the next attempt, because they may
// have just been defined.
func (p *syncState) excuseUnserved() {
	for i, x := range p.problems {
		if x.unserved {
			p.problems[i] = awaitsDefinitions(x.file)
		}
	}
}

func awaitsDefinitions(file string) problem {
	return problem{file: file, text: "waits for custom resource definitions", transient: true, retry: true}
}

// remove deletes an object. It reports whether the object can be removed from the record.
func (p *syncState) remove(ctx context.Context, rm removal) bool {
	was, err := remove(ctx, p.Dynamic, p.kinds, rm)
	if err != nil {
		kept := errors.Is(err, errDeletionForbidden)
		p.problem(problem{file: rm.file, text: fmt.Sprintf("%s: %v", rm.identity, err), retry: !kept, past: kept})
		return kept
	}
	if was {
		p.count(rm.file).removed++
	}
	return true
}

// union returns a, followed by the elements of b that are not in a.
func union(a, b []identity) []identity {
	all := slices.Clone(a)
	seen := make(map[identity]bool, len(a))
	for _, id := range a {
		seen[id] = true
	}
	for _, id := range b {
		if !seen[id] {
			all = append(all, id)
		}
	}
	return all
}
