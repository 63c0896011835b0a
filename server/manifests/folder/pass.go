package folder

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skiff/server/manifests/application"
	"skiff/server/manifests/fileset"
)

// maxTotal limits the size of all stored files, because each server and each backup has them.
const maxTotal = 256 << 20

// pass carries the differences between a scan and the memory to the set.
type pass struct {
	*Folder
	scan  *scan
	files fileset.Files
	// applied is the result of Config.Applied, once it is needed.
	applied map[string]string
	// moved has the new name of each file that was moved.
	moved map[string]string
	// unusable are the manifests that cannot be stored.
	unusable []string
	// arriving are the new folders that were looked at.
	arriving map[string]arrival
	// confirmed is the application that an administrator has ordered to be stored, and refusal says why it is not.
	confirmed string
	refusal   error
	problems  []fileset.Problem
	wait      time.Duration
}

func (p *pass) run(ctx context.Context) (err error) {
	if err := p.cfg.Set.Abort(ctx, p.cfg.Server); err != nil {
		return err
	}
	if p.files, err = p.cfg.Set.Files(ctx); err != nil {
		return err
	}
	p.findApplications()
	p.findInputs(ctx)
	gone := p.findGone()
	changes, err := p.findChanges(ctx)
	if err != nil {
		return err
	}
	// An archive is there before the manifest that names it, and an object that moves between files is in the
	// new one before it leaves the old one.
	slices.SortStableFunc(changes, func(a, b change) int { return a.order() - b.order() })
	for _, c := range changes {
		if err := p.store(ctx, c); err != nil {
			return err
		}
	}
	for _, name := range gone {
		if err := p.handleGone(ctx, name); err != nil {
			return err
		}
	}
	for name, file := range p.files {
		if _, remembered := p.memory.Files[name]; !remembered || p.ignores(name, p.scan) {
			if err := p.cfg.Set.SetCopy(ctx, file, p.cfg.Server, ""); err != nil {
				return err
			}
		}
	}
	p.memory.Dirs, p.synced, p.arrived = p.scan.dirs, p.scan, p.arriving
	p.reportIgnored()
	return p.report(ctx)
}

// findChanges returns the usable files that are to be stored, and records the other copies.
func (p *pass) findChanges(ctx context.Context) (changes []change, err error) {
	for _, name := range slices.Sorted(maps.Keys(p.scan.files)) {
		local, file := p.scan.files[name], p.files.Get(name)
		if p.ignores(name, p.scan) || !fileset.IsApplication(name) && p.isArriving(name) {
			continue
		}
		if _, remembered := p.memory.Files[name]; !remembered && p.memory.continuityOf(name, p.scan) == replaced && p.origin(name) == "" {
			p.memory.Files[name] = seen{Sum: local.sum, Inputs: local.inputs, Found: true}
		}
		if local.problem != "" {
			p.reject(name, local.problem)
			continue
		}
		if !file.Known() && p.applied == nil {
			if p.applied, err = p.cfg.Applied(ctx); err != nil {
				return nil, err
			}
		}
		if !p.wins(name) {
			if err := p.cfg.Set.SetCopy(ctx, file, p.cfg.Server, local.sum); err != nil {
				return nil, err
			}
			p.remember(name)
		} else if c, err := p.inspect(ctx, name); err != nil {
			return nil, err
		} else if c != nil {
			changes = append(changes, *c)
		}
	}
	return changes, nil
}

// remember records that the cluster knows this server's copy of a file.
func (p *pass) remember(name string) {
	local := p.scan.files[name]
	p.memory.Files[name], p.written[name] = seen{Sum: local.sum, Inputs: local.inputs}, local.written
}

// wins reports whether this server's copy of a file is to become the cluster's version.
func (p *pass) wins(name string) bool {
	local, file, folder := p.scan.files[name], p.files.Get(name), p.memory.continuityOf(name, p.scan)
	was, remembered := p.memory.Files[name]
	switch {
	case name == p.confirmed:
		return true
	case local.sum == file.Sum:
		return false
	case !file.Known() && p.applied[name] == p.cfg.Server: // it is in effect, from before the upgrade
		return true
	case was.Found && (was.Sum == local.sum || was.Sum == ""):
		return !file.Known() && p.applied[name] == ""
	case was.Sum == local.sum: // untouched, unless it was just written again to bring the file back
		before, watched := p.written[name]
		return !file.Stored() && folder == same && watched && before != local.written
	case file.Copies[p.cfg.Server] == local.sum: // it has had its turn, and the memory is behind
		return false
	case remembered:
		// It may have been brought up to a version that the cluster has left behind while this server was away.
		late := !p.inTouch && was.Sum != file.Sum
		return !slices.Contains(file.Earlier, local.sum) || folder != replaced && !late
	case p.origin(name) != "": // a move does not make a copy newer
		from := p.files.Get(p.origin(name))
		return from.Sum == local.sum && (folder != replaced || !file.Stored()) || p.memory.Files[from.Name].Found && !from.Known() && !file.Known()
	}
	return !file.Stored() || !slices.Contains(file.Earlier, local.sum) // or it is an old copy that is still being handed out
}

// reject reports a file that cannot be stored. The cluster keeps its version.
func (p *pass) reject(name, why string) {
	if name == p.confirmed {
		p.refusal = application.Refuse("it %s", why)
	}
	if isManifest(name) && !fileset.IsApplication(name) { // its containers must not hold back other files
		p.unusable = append(p.unusable, name)
	}
	if why == beingWritten {
		p.retryAfter(pollInterval)
		return
	}
	verb := "stored"
	if isManifest(name) {
		verb = "applied"
	}
	p.problem(fmt.Sprintf("%s cannot be %s", fileset.Title(name), verb), why, fmt.Sprintf("correct %s on %s; nothing was deleted", p.scan.path(name), p.cfg.Server))
}

func (p *pass) problem(what, detail, do string) {
	p.problems = append(p.problems, fileset.NewProblem(strings.ToValidUTF8(what, "?"), detail, strings.ToValidUTF8(do, "?")))
}

func (p *pass) retryAfter(d time.Duration) {
	if p.wait == 0 || d < p.wait {
		p.wait = d
	}
}

// report logs new problems, and publishes all of them.
func (p *pass) report(ctx context.Context) error {
	for _, dir := range slices.Sorted(maps.Keys(p.scan.broken)) {
		if !p.ignores(dir+"/", p.scan) {
			p.problem(fmt.Sprintf("the folder %s on %s cannot be read", p.scan.path(dir), p.cfg.Server), p.scan.broken[dir], "correct it, or mount its disk; nothing was deleted")
		}
	}
	problems, logged := p.problems[:min(len(p.problems), fileset.MaxProblems)], map[fileset.Problem]bool{}
	for _, x := range problems {
		if logged[x] = true; !p.logged[x] {
			p.cfg.Logger.Warn(x.What, "err", x.Detail)
		}
	}
	p.logged = logged
	var r *fileset.Report
	if len(problems) > 0 || len(p.memory.Files) > 0 {
		r = &fileset.Report{DataDir: p.cfg.DataDir, Problems: problems}
	}
	return p.cfg.Set.SetReport(ctx, p.cfg.Server, r)
}
