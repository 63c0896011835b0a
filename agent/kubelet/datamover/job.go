package datamover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"skiff/agent/kubelet/localvolume"
	"skiff/internal/host/memory"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
)

// serveJob runs a job, and relays its connection to the server.
func (s *Server) serveJob(w http.ResponseWriter, r *http.Request) {
	j := &job{Server: s, ctx: r.Context(), finish: func() {}}
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, volumeapi.MaxMessage)).Decode(&j.request)
	if err == nil {
		err = j.prepare()
	}
	var conn net.Conn
	if err == nil {
		conn, _, err = http.NewResponseController(w).Hijack() // the server sends nothing before the answer
	}
	if err != nil {
		j.process.Stream.Close()
		j.finish()
		localvolume.Respond(w, nil, err)
		return
	}
	var relay sync.WaitGroup
	defer relay.Wait()
	defer conn.Close()
	defer j.finish()
	ctx, cancel := context.WithCancel(j.ctx)
	defer cancel()
	context.AfterFunc(j.ctx, func() { conn.Close() })
	fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", volumedata.Protocol)
	err = j.process.Run(ctx, func(program io.ReadWriteCloser) {
		relay.Go(func() {
			_, _ = io.Copy(program, conn) // both ends notice errors
			cancel()
		})
		_, _ = io.Copy(conn, program)
	})
	if err != nil && ctx.Err() == nil {
		s.Log.Warn("a job for the data of a volume has failed", "operation", j.request.Operation, "volume", cmp.Or(j.request.Volume, j.request.Place.Name), "err", err)
	}
}

type job struct {
	*Server
	ctx     context.Context
	request volumedata.JobRequest
	process backupjob.Process
	// finish is called when the program has ended, however it did.
	finish func()
}

func (j *job) prepare() (err error) {
	j.process.Task = backupjob.Task{Job: j.request.Job, TempDir: j.DataDir, MaxMemory: backupjob.MaxMemory(memory.Total())}
	switch j.process.Program, err = j.Program(); {
	case err != nil:
		return err
	case j.request.Images:
		return j.prepareImages()
	case j.request.Operation == backupjob.Backup:
		return j.prepareVolume()
	}
	return j.prepareCopy()
}

func (j *job) prepareVolume() error {
	path, name, err := j.Volumes.Current(j.request.Volume)
	if err == nil && j.request.Unused {
		err = j.checkUnused(path)
	}
	if err != nil {
		return err
	}
	dir, letGo, err := j.Volumes.HoldFiles(path)
	if err != nil {
		return err
	}
	p := &pause{Server: j.Server, job: j.request.Job, path: path, name: name}
	j.process.Dir, j.process.TempDir, j.process.Pods = dir, dir+"/..", p.answer
	release := func() {}
	if c, err := j.Volumes.Copy(j.request.Place, false); err == nil {
		j.ctx, release = j.takeOver(j.ctx, c)
	}
	j.finish = func() {
		defer release()
		defer letGo()
		if err := p.resume(context.WithoutCancel(j.ctx)); err != nil {
			j.Log.Warn("a hook has failed after a backup that has failed as well", "err", err)
		}
	}
	return nil
}

func (j *job) prepareCopy() error {
	c, err := j.Volumes.Copy(j.request.Place, true)
	if err != nil {
		return err
	}
	j.ctx, j.finish = j.takeOver(j.ctx, c)
	if j.process.TempDir = c.Dir(); j.request.Place.Area != volumedata.Restores {
		j.process.Repository = c.Repository()
	}
	if j.request.Operation != backupjob.Restore {
		return nil
	}
	c, letGo, err := c.Hold()
	if err != nil {
		return err
	}
	release := j.finish
	j.finish = func() { letGo(); release() }
	j.process.Dir, j.process.StateFile = c.Files(), c.StateFile()
	return j.Volumes.PrepareFiles(c)
}

// prepareImages connects the program's stream to an export or an import.
func (j *job) prepareImages() error {
	if j.Images == nil {
		return errors.New("only the images of the embedded runtime can be backed up")
	}
	imported, err := j.Images.Imported(j.ctx)
	if err != nil {
		return err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	var other errgroup.Group
	if j.request.Operation == backupjob.Backup {
		j.process.Stream = r
		other.Go(func() error {
			return errors.Join(j.Images.Export(j.ctx, w, slices.Sorted(maps.Keys(imported))), w.Close())
		})
	} else {
		j.process.Stream = w
		other.Go(func() error {
			defer r.Close()
			err := j.Images.Import(j.ctx, r)
			_, _ = io.CopyN(io.Discard, r, 1<<20) // the padding of the archive
			return err
		})
	}
	j.process.Pods = func(context.Context, string) backupjob.Quiesced { return answer(backupjob.Quiesced{}, other.Wait()) }
	j.finish = func() { _ = other.Wait() }
	return nil
}
