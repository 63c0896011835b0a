package manifests

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"skiff/internal/kube/prune"
	"skiff/server/manifests/application"
	"skiff/server/manifests/fileset"
)

// syncState is the state of a reconcile.
type syncState struct {
	*reconciler
	files    fileset.Files
	recorded []*fileRecord
	objects  objects
	// guard is nil until something is to be pruned.
	guard    *prune.Guard
	problems []problem
	counts   map[string]*count
}

// file is a stored manifest. Its name is relative to the folder.
type file struct {
	name string
	text []byte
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
func (p *syncState) run(ctx context.Context) (err error) {
	if p.files, err = p.Set.Files(ctx); err != nil {
		return err
	}
	if p.recorded, err = loadRecords(ctx, p.Set); err != nil {
		return err
	}
	if err := p.migrate(ctx, p.files); err != nil {
		return err
	}
	files, err := p.read(ctx)
	if err != nil || len(files) == 0 && len(p.recorded) == 0 {
		return err
	}
	p.objects.client = p.Dynamic
	if p.objects.kinds, err = servedKinds(ctx, p.Client.Discovery()); err != nil {
		return err
	}
	return p.execute(ctx, files, makePlan(p.resolve(files), p.recorded))
}

func (p *syncState) read(ctx context.Context) (files []file, err error) {
	for _, f := range p.files.Sorted() {
		if name, ok := strings.CutPrefix(f.Name, fileset.Manifests); ok && f.Stored() {
			text := bytes.NewBuffer(make([]byte, 0, f.Size))
			if err := p.Set.Copy(ctx, text, f); err != nil {
				return nil, err
			}
			if f.App != nil {
				bundle, err := application.Decode(text.Bytes())
				if err != nil {
					return nil, fmt.Errorf("read the stored file %s: %w", f.Name, err)
				}
				text = bytes.NewBufferString(bundle.Objects)
			}
			files = append(files, file{name, text.Bytes()})
		}
	}
	return files, nil
}

// resolve finds the resources of the documents in each file. A removed file counts as one without documents.
func (p *syncState) resolve(files []file) directory {
	dir := directory{read: map[string][]*item{}, held: map[string]bool{}}
	for _, r := range p.recorded {
		if f := p.files.Get(fileset.Manifests + r.file); f.Removed {
			dir.read[r.file] = nil
		} else if !f.Stored() {
			dir.held[r.file] = true
		}
	}
	for _, f := range files {
		documents, err := parse(f.text)
		if err != nil { // another version of Skiff has stored it
			dir.held[f.name] = true
			p.problem(problem{file: f.name, text: err.Error()})
			continue
		}
		dir.read[f.name] = nil
		for _, d := range documents {
			if it := p.resolveDocument(f.name, d); it != nil {
				dir.read[f.name] = append(dir.read[f.name], it)
			}
		}
	}
	return dir
}

// resolveDocument returns nil if the document cannot be applied now.
func (p *syncState) resolveDocument(file string, d document) *item {
	if d.merged {
		p.problem(problem{file: file, text: fmt.Sprintf("document %d has more than one kind, and only the last one is used; is a line with --- missing?", d.number)})
	}
	it, err := p.objects.kinds.resolve(file, d)
	if errors.Is(err, errUnserved) && p.tries < 3 && slices.Contains(p.ExpectedGroups, d.gvk.Group) {
		p.problem(awaitsDefinitions(file))
	} else if err != nil {
		p.problem(problem{file: file, text: fmt.Sprintf("document %d, %s %s: %v", d.number, d.gvk.Kind, d.name, err), retry: true, unserved: errors.Is(err, errUnserved)})
	}
	return it
}

// execute first records the objects that it is going to create, so that none is lost. It then
// applies documents, prunes unwanted objects and updates the records.
func (p *syncState) execute(ctx context.Context, files []file, plan plan) error {
	p.problems = append(p.problems, plan.problems...)
	failed := map[string]bool{}
	for file, objects := range plan.wanted {
		rec := p.recordOf(file)
		rec.Removed = p.files.Get(fileset.Manifests + file).Removed
		failed[file] = !p.saveRecord(ctx, rec, union(objects, rec.Objects))
	}
	// Whoever has removed a file before it had a record does not wait for this reconcile; see Overview.Removing.
	current, err := p.Set.Files(ctx)
	if err != nil {
		return err
	}
	wanted := map[identity]bool{}
	for _, it := range plan.apply {
		if wanted[it.identity] = true; !failed[it.file] && current.Get(fileset.Manifests+it.file).Stored() && ctx.Err() == nil {
			p.apply(ctx, it)
		}
	}
	pending, unfinished := map[string][]identity{}, p.failedFiles(files)
	for _, rm := range plan.remove {
		if ctx.Err() != nil || p.postpones(rm, unfinished) || !p.remove(ctx, rm) {
			pending[rm.file] = append(pending[rm.file], rm.identity)
		}
	}
	for file, objects := range plan.wanted {
		if rec := p.recordOf(file); !failed[file] {
			rec.forgetLeft(func(l leftObject) bool { return wanted[l.Object] || l.isGone(ctx, p.objects) })
			p.saveRecord(ctx, rec, union(objects, pending[file]))
		}
	}
	return nil
}

func (p *syncState) recordOf(file string) *fileRecord {
	if i := slices.IndexFunc(p.recorded, func(r *fileRecord) bool { return r.file == file }); i >= 0 {
		return p.recorded[i]
	}
	rec := &fileRecord{file: file}
	p.recorded = append(p.recorded, rec)
	return rec
}

func (p *syncState) saveRecord(ctx context.Context, rec *fileRecord, objects []identity) bool {
	err := rec.save(ctx, p.Set, objects)
	if err != nil {
		p.problem(problem{file: rec.file, text: err.Error(), retry: true})
	}
	return err == nil
}

func (p *syncState) apply(ctx context.Context, it *item) {
	done, ignored, err := applyLeniently(ctx, p.Dynamic, it)
	if ignored != nil {
		p.problem(problem{file: it.file, text: fmt.Sprintf("%s: applied without its unknown fields: %s", it, explain(ignored)), ignoredIn: it.identity})
	}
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
	return problem{file: file, text: "is waiting for CustomResourceDefinitions", transient: true, retry: true}
}

// remove prunes an object. It reports whether the object can be removed from the record.
func (p *syncState) remove(ctx context.Context, rm removal) bool {
	err := p.prune(ctx, rm)
	if err != nil {
		p.problem(problem{file: rm.file, text: fmt.Sprintf("%s: %v", rm.identity, err), retry: true})
	}
	return err == nil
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
