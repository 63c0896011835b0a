package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/objectstore"
	"skiff/internal/programs/backup/restorer"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/restic"
)

func (j *job) restore(ctx context.Context, blobs *restic.Blobs) (r backupjob.Result, err error) {
	var state backupjob.State
	if atomicfile.ReadJSON(j.StateFile, &state) != nil || !state.Next.IsZero() && state.Next != j.Tree {
		state = backupjob.State{}
	}
	if state == (backupjob.State{Tree: j.Tree}) {
		return r, nil
	}
	if err := atomicfile.WriteJSON(j.StateFile, backupjob.State{Tree: state.Tree, Next: j.Tree}); err != nil {
		return r, err
	}
	var calls atomic.Int64
	lost, err := restorer.Restore(ctx, blobs, j.Tree, j.Dir, restorer.Options{Base: state.Tree, Progress: func(files, bytes int64) error {
		j.files.Add(files)
		if j.bytes.Add(bytes); j.Background && calls.Add(1)%16 == 0 { // an application that waits for its data may fill the disk
			return objectstore.CheckRoom(j.TempDir)
		}
		return nil
	}})
	if err != nil {
		return r, err
	}
	if lost {
		r.Warning = "the file system does not support some extended attributes of the files"
	}
	return r, atomicfile.WriteJSON(j.StateFile, backupjob.State{Tree: j.Tree})
}

// read writes a list of files, or their content, to the stream.
func (j *job) read(ctx context.Context, blobs *restic.Blobs) error {
	n, err := blobs.Lookup(ctx, j.Tree, j.Path)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(j.stream)
	list := func(n *restic.Node) error {
		return json.NewEncoder(out).Encode(backupjob.Entry{Name: n.Name, Mode: n.Mode, Size: n.Size, ModTime: n.ModTime})
	}
	switch {
	case j.Operation == backupjob.Dump:
		err = restorer.Dump(ctx, blobs, n, out)
	case n.Type == restic.Dir:
		err = blobs.EachNode(ctx, n.Subtree, list)
	default:
		err = list(n)
	}
	err = cmp.Or(err, out.Flush(), j.stream.Close())
	_, reader := j.ask(backupjob.Resume)
	return errors.Join(err, reader)
}
