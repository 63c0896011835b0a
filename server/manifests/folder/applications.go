package folder

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"skiff/internal/protocol/compose"
	"skiff/server/manifests/application"
	"skiff/server/manifests/fileset"
)

// conversion is the outcome of converting a folder.
type conversion struct {
	*application.Converted
	err error
}

// Confirm stores this server's copy of an application, also if it is stale or containers may have changed it, and converts
// it again. The error is a *compose.Refusal if the copy is at fault.
func (f *Folder) Confirm(ctx context.Context, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.settled = false
	delete(f.conversions, name)
	p := &pass{Folder: f, confirmed: name, refusal: application.Refuse("%s has no Compose file in %s, or skips it", f.cfg.Server, filepath.Join(f.cfg.DataDir, path.Dir(name)))}
	if _, err := f.syncWith(ctx, p); err != nil {
		return err
	}
	return p.refusal
}

// findApplications keeps track of the folders that are, or were, those of applications.
func (p *pass) findApplications() {
	known := map[string]bool{}
	for name, f := range p.files {
		if fileset.IsApplication(name) && (f.App != nil || f.Removed) {
			known[path.Dir(name)] = true
		}
	}
	for dir, app := range p.scan.apps {
		// A Compose file among manifests that are in effect may be a mistake, which must be possible to undo.
		if known[dir] = known[dir] || p.memory.Apps[dir] || app.marked || len(p.storedIn(dir)) == 0; known[dir] && app.main != "" && !app.marked {
			mark(app.Path, false)
		}
	}
	maps.DeleteFunc(known, func(_ string, is bool) bool { return !is })
	changed := !maps.Equal(known, p.memory.Apps)
	if p.memory.Apps = known; changed {
		p.rescan()
		p.scan = p.scanned
	}
	maps.DeleteFunc(p.memory.Files, func(name string, _ seen) bool { return p.scan.isData(name) && known[p.scan.appOf(name)] })
	maps.DeleteFunc(p.conversions, func(name string, _ conversion) bool { return p.scan.files[name].sum == "" })
}

// storedIn returns the files that the cluster has from below the folder of an application, apart from its own.
func (p *pass) storedIn(dir string) []*fileset.File {
	return slices.DeleteFunc(p.files.Sorted(), func(f *fileset.File) bool {
		return !f.Stored() || !strings.HasPrefix(f.Name, dir+"/") || f.Name == fileset.ApplicationName(dir)
	})
}

// dirOf returns the folder of an application.
func (p *pass) dirOf(name string) application.Dir {
	dir := p.scan.apps[path.Dir(name)].Dir
	dir.Guarded = dir.Guarded || p.files.Get(name).Guarded
	return dir
}

// awaitsConfirmation reports whether a change of an application may be the work of its containers.
func (p *pass) awaitsConfirmation(name string) bool {
	return p.dirOf(name).Guarded && name != p.confirmed
}

// findInputs makes the sum of each application cover the files that its present Compose file names. Only a conversion can
// tell them, unless it is the cluster's version.
func (p *pass) findInputs(ctx context.Context) {
	for _, dir := range slices.Sorted(maps.Keys(p.scan.apps)) {
		name := fileset.ApplicationName(dir)
		local, there := p.scan.files[name]
		was, file := p.memory.Files[name], p.files.Get(name)
		untouched := was.Sum == local.sum
		if !there || local.problem != "" || p.ignores(name, p.scan) || untouched && !was.Partial && name != p.confirmed {
			continue
		}
		if file.App != nil {
			local = local.withInputs(p.dirOf(name), file.App.Inputs)
		}
		if (local.sum != file.Sum || name == p.confirmed) && !p.awaitsConfirmation(name) {
			local = local.withInputs(p.dirOf(name), p.convert(ctx, name).Inputs)
		}
		if p.scan.files[name] = local; untouched && local.sum != "" {
			was.Sum, was.Inputs, was.Partial = local.sum, local.inputs, false
			p.memory.Files[name] = was
		}
	}
}

// convert converts an application, unless that has been done for the same inputs.
func (p *pass) convert(ctx context.Context, name string) conversion {
	dir := p.dirOf(name)
	if c, ok := p.conversions[name]; ok {
		if sum, _ := dir.Sum(c.Inputs); sum == c.Sum {
			return c
		}
	}
	source := application.Source{Dir: dir, Name: path.Dir(name), Stored: p.before(name), Scanned: p.scan.others(path.Dir(name))}
	app, err := p.cfg.Applications.Convert(ctx, source)
	c := conversion{app, err}
	if _, refused := errors.AsType[*compose.Refusal](err); err == nil || refused {
		p.conversions[name] = c
	}
	return c
}

// before describes the version that a copy of an application would replace, nil if there is none.
func (p *pass) before(name string) *fileset.App {
	if app := p.files.Get(name).App; app != nil || p.origin(name) == "" {
		return app
	}
	return p.files.Get(p.origin(name)).App
}

// storeApplication stores a changed application, or reports why the cluster keeps its version.
func (p *pass) storeApplication(ctx context.Context, name string) error {
	short := strings.TrimPrefix(path.Dir(name), fileset.Manifests)
	if p.awaitsConfirmation(name) {
		p.problem(fmt.Sprintf("%s has changed on %s, and is not applied, because its containers can write to its Compose files", fileset.Title(name), p.cfg.Server), "",
			fmt.Sprintf("check the files in %s, and run `skiff manifest apply %s` there", p.scan.path(path.Dir(name)), short))
		return nil
	}
	c := p.convert(ctx, name)
	if c.Sum != p.scan.files[name].sum {
		return fileset.ErrChanged
	}
	var data []*fileset.File
	if c.err == nil {
		data, c.err = p.check(ctx, name, c.Converted)
	}
	if c.err != nil {
		p.refuse(name, c.err)
		return ctx.Err()
	}
	for _, f := range data {
		p.cfg.Logger.Warn("a manifest has turned out to be the data of an application, and is removed from the cluster", "file", f.Name)
		if err := p.cfg.Set.Remove(ctx, f, p.cfg.Server); err != nil {
			return err
		}
	}
	return p.putApplication(ctx, name, c.Converted)
}

// check returns an error if a version cannot be used. data are stored manifests that were copied in before the Compose file.
func (p *pass) check(ctx context.Context, name string, app *application.Converted) (data []*fileset.File, err error) {
	data = p.storedIn(path.Dir(name))
	for _, f := range data {
		if in := strings.TrimPrefix(f.Name, path.Dir(name)+"/"); f.App != nil || slices.Contains(app.Writable, ".") || !application.Covers(app.Writable, in) {
			return nil, application.Refuse("its folder also has %s, which stays in effect, but is no longer read: give the Compose file a folder of its own, or run `skiff manifest remove %s`", fileset.Title(f.Name), f.Name)
		}
	}
	others := slices.DeleteFunc(p.files.Sorted(), func(f *fileset.File) bool { return f.App == nil || f.Name == name || f.Name == p.origin(name) })
	if err := p.cfg.Applications.Check(ctx, app, p.before(name), others); err != nil {
		return nil, err
	}
	if was := p.before(name); was != nil {
		before := *was
		if name == p.confirmed {
			before.Displaced = nil
		}
		if app.Displaced, err = p.cfg.Applications.Displaced(ctx, &app.App, &before); err != nil {
			return nil, err
		}
	}
	return data, p.cfg.Try(ctx, name, []byte(app.Objects))
}

func (p *pass) refuse(name string, err error) {
	app, why := p.scan.apps[path.Dir(name)], err.Error()
	if r, ok := errors.AsType[*compose.Refusal](err); ok && len(r.Reasons) > 1 {
		why = fmt.Sprintf("%s (and %d more, which `skiff compose convert` lists)", r.Reasons[0], len(r.Reasons)-1)
	}
	p.problem(fileset.Title(name)+" cannot be applied", why, fmt.Sprintf("correct %s on %s; nothing was changed", p.scan.path(path.Dir(name)+"/"+app.main), p.cfg.Server))
	p.retryAfter(pollInterval) // a port may become free, and not all inputs are watched
	if name == p.confirmed {
		p.refusal = err
	}
}

func (p *pass) putApplication(ctx context.Context, name string, c *application.Converted) error {
	content, err := json.Marshal(c.Bundle)
	if err != nil {
		return err
	}
	app, file, dir := c.App, p.files.Get(name), p.dirOf(name)
	app.Digest = fmt.Sprintf("%x", sha256.Sum256(content))
	// The containers of the last version still run for a moment.
	was := p.before(name)
	file.Guarded = app.Exposed || dir.Guarded && (was == nil || was.Exposed)
	mark(dir.Path, file.Guarded)
	dir.Sync(c.Files)
	stored, err := p.put(ctx, name, fileset.Version{Sum: c.Sum, Size: int64(len(content)), App: &app}, bytes.NewReader(content))
	if stored {
		delete(p.conversions, name)
		for _, warning := range app.Warnings {
			p.cfg.Logger.Info("Compose application converted with a warning", "file", name, "warning", warning)
		}
	}
	if name == p.confirmed {
		if p.refusal = nil; !stored {
			p.refusal = application.Refuse("there is no room for it: see `skiff manifest list`")
		}
	}
	return err
}

// reportIgnored reports a new folder that has the name of a former application, and what may be meant as manifests.
func (p *pass) reportIgnored() {
	for _, dir := range slices.Sorted(maps.Keys(p.scan.apps)) {
		if app := p.scan.apps[dir]; app.main == "" && !app.marked && app.hasManifests && !p.cfg.SkipManifests {
			p.problem(fmt.Sprintf("nothing in %s on %s is read, because that was the folder of a Compose application", p.scan.path(dir), p.cfg.Server), "",
				"for manifests, give the folder another name")
		}
	}
}
