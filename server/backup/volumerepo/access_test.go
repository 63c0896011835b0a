package volumerepo

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"skiff/internal/files/datadir"
	"skiff/internal/files/objectstore"
	"skiff/internal/pki"
	"skiff/internal/protocol/volumedata"
	"skiff/internal/restic"
	"skiff/server/backup"
	"skiff/store/mvcc"
)

func TestNodeAccess(t *testing.T) {
	ctx, files := t.Context(), objectstore.Directory{Path: t.TempDir()}
	content := []byte("content")
	id := restic.Hash(content)
	saving, restore := &nodeAccess{Store: files, mayAdd: true, room: 1000}, &nodeAccess{Store: files}
	if err := errors.Join(objectstore.Write(ctx, saving, restic.PackName(id), content), objectstore.Write(ctx, files, "keys/"+id.String(), content)); err != nil {
		t.Fatal(err)
	}
	full := &nodeAccess{Store: files}
	_ = full.allow(ctx, int64(len(content)))
	_, readKey := saving.Open(ctx, "keys/"+id.String(), 0, 0)
	_, listAll := saving.List(ctx, "", true)
	for what, err := range map[string]error{
		"overwrite a pack": objectstore.Write(ctx, saving, restic.PackName(id), []byte("other")), "remove it": saving.Remove(ctx, restic.PackName(id)),
		"add a snapshot": objectstore.Write(ctx, saving, "snapshots/"+id.String(), content), "replace the configuration": objectstore.Write(ctx, saving, "config", content),
		"leave the repository": objectstore.Write(ctx, saving, "../index/"+id.String(), content), "write in a restore": objectstore.Write(ctx, restore, "index/"+id.String(), content),
		"read a key": readKey, "list all files": listAll, "exceed the limit": objectstore.Write(ctx, full, "index/"+id.String(), content),
	} {
		if err == nil {
			t.Errorf("a node can %s", what)
		}
	}
	if got, err := objectstore.Read(ctx, restore, restic.PackName(id), 100); !bytes.Equal(got, content) {
		t.Errorf("the pack has %q, %v", got, err)
	}
}

// TestHostileStorage is a node that stores the repositories, and knows the key of one.
func TestHostileStorage(t *testing.T) {
	ctx, dir, target := t.Context(), t.TempDir(), t.TempDir()
	s := &Service{Server: &backup.Server{Node: "self", DataDir: dir, Records: mvcc.NewStore()}}
	if _, err := pki.Open(pki.Config{Dir: datadir.PKI(dir)}); err != nil {
		t.Fatal(err)
	}
	at := func(name string) volumedata.Source {
		return volumedata.Source{Target: s.Directory(target).Location, Repository: Volumes + name}
	}
	known, err := s.Create(ctx, at("known"))
	if err != nil {
		t.Fatal(err)
	}
	var genuine restic.Snapshot
	forger := restic.Repository{Store: known.Store, Key: known.Key}
	if err := errors.Join(
		known.Add(ctx, &genuine, restic.Snapshot{}, nil), forger.AddSnapshot(ctx, &restic.Snapshot{Time: time.Now()}, genuine),
		os.CopyFS(filepath.Join(target, Volumes, "victim"), os.DirFS(known.Store.URL(""))),
	); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Open(ctx, at("victim")); err == nil {
		t.Error("a repository opens under the name of another")
	}
	if found, err := s.Find(ctx, Query{Prefix: Volumes, Directory: target}); len(found.Backups) != 1 || found.Backups[0].ID != genuine.ID {
		t.Errorf("found %+v, %v", found, err)
	}
}
