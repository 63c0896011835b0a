package volumeadmin

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumedata"
	"skiff/internal/restic"
	"skiff/server/api/adminapi"
	"skiff/server/backup/volumerepo"
)

// forget erases the repository with one of the backups of a claim, unless a volume is backed up to it.
func (p *planner) forget(ctx context.Context, key string) (erased string, err error) {
	if _, err := parseClaim(key); err != nil {
		return "", err
	}
	c, err := p.backups(ctx, key)
	i := slices.IndexFunc(c.Backups, func(b volumedata.Saved) bool { return len(p.Backup) >= 8 && strings.HasPrefix(b.ID.String(), p.Backup) })
	if i < 0 {
		return "", cmp.Or(err, refuse("PVC %s has no backup %q; `skiff volume backups %[1]s` lists them", key, p.Backup))
	}
	at := c.Backups[i].Source
	for _, pv := range p.volumes {
		s := volumedata.StatusOf(pv)
		if latest := s.Backup.Latest; latest.Repository == at.Repository && latest.Target == at.Target || s.Transfer.From.Repository == at.Repository {
			return "", refuse("these are the current backups of volume %s, or it is restored from them, so nothing was erased; the annotation %sbackup-keep thins them out", pv.Name, volumedata.Prefix)
		}
	}
	repo, err := p.Repositories.Open(ctx, at)
	if err != nil {
		return "", err
	}
	return repo.Store.URL(""), restic.Destroy(context.WithoutCancel(ctx), repo.Store)
}

// stream answers with a list of files in a backup, with their content, or with the images that a node has had.
func (s *Server) stream(w http.ResponseWriter, r *http.Request, verb string) error {
	var o DataOrder
	if err := adminapi.Decode(r, &o); err != nil {
		return err
	}
	from, err := s.source(r.Context(), verb, o)
	if err != nil {
		return err
	}
	ctx := context.WithoutCancel(r.Context()) // it takes longer than requests may. If the client disconnects, writing fails
	repo, snapshot, err := s.Repositories.Load(ctx, from.Source)
	if err != nil {
		return err
	}
	job := backupjob.Job{Operation: backupjob.Dump, Tree: snapshot.Tree, Path: o.File}
	if verb == "files" {
		job.Operation = backupjob.List
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	out := &watchedWriter{Writer: w}
	if _, err = repo.Run(ctx, job, out); err != nil && out.used {
		slog.Warn("cannot read a backup", "repository", repo.Store.URL(""), "err", err)
		panic(http.ErrAbortHandler) // so that the client notices the missing end
	} else if err != nil {
		return refuse("%v", err)
	}
	return nil
}

type watchedWriter struct {
	io.Writer
	used bool
}

func (w *watchedWriter) Write(b []byte) (int, error) {
	w.used = true
	return w.Writer.Write(b)
}

func (s *Server) source(ctx context.Context, verb string, o DataOrder) (none volumedata.Saved, err error) {
	if verb == "images" {
		c, err := s.Repositories.Find(ctx, volumerepo.Query{Prefix: volumerepo.Images + o.Node + "_"})
		if len(c.Backups) == 0 {
			return none, cmp.Or(err, refuse("there is no backup of images of node %s. %s", o.Node, cmp.Or(c.Unread...)))
		}
		return c.Backups[len(c.Backups)-1], nil
	}
	p, err := s.newPlanner(ctx, o)
	if err != nil {
		return none, err
	}
	v, err := p.load(ctx, cmp.Or(o.Claims...))
	if err != nil {
		return none, err
	}
	return p.choose(ctx, v)
}
