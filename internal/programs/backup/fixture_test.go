package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"skiff/internal/files/objectstore"
	"skiff/internal/programs/backup/xattr"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/restic"
)

// TestMain makes the test's executable the program when backupjob starts it, which is without arguments and variables.
func TestMain(m *testing.M) {
	if len(os.Args) == 1 && len(os.Environ()) == 0 {
		main()
		return
	}
	m.Run()
}

const passphrase = "correct horse"

// fixture is a volume with a repository.
type fixture struct {
	testing.TB
	top, volume string
	repo        *restic.Repository
	last        restic.Snapshot
	program     string
	pods        func(context.Context, string) backupjob.Quiesced
}

func newFixture(t testing.TB) *fixture {
	top := t.TempDir()
	f := &fixture{TB: t, top: top, volume: filepath.Join(top, restic.Root), program: "/proc/self/exe"}
	f.repo = &restic.Repository{Store: objectstore.Directory{Path: filepath.Join(top, "repo")}}
	f.repo.Secrets = restic.Secrets{Key: restic.KeyFrom(random(0, restic.KeySize)), Name: "test", Signer: []byte("secret")}
	f.must(os.Mkdir(f.volume, 0o755), f.repo.Init(t.Context()), f.repo.SetPassphrase(t.Context(), passphrase, "test", 10))
	return f
}

func random(seed, size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, seed))).Read(data)
	return data
}

func (f *fixture) must(errs ...error) {
	f.Helper()
	if err := errors.Join(errs...); err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) write(name string, content []byte) {
	f.Helper()
	path := filepath.Join(f.volume, name)
	f.must(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644))
}

// sh runs a script in the volume. restic finds the repository there.
func (f *fixture) sh(script string) string {
	f.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Env = f.volume, append(os.Environ(), "RESTIC_PASSWORD="+passphrase, "RESTIC_REPOSITORY="+f.top+"/repo", "RESTIC_CACHE_DIR="+f.top+"/cache")
	out, err := cmd.CombinedOutput()
	if err != nil {
		f.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

func needRestic(t testing.TB) {
	if _, err := exec.LookPath("restic"); err != nil {
		t.Skip("needs restic, which `make test` installs")
	}
}

func (f *fixture) run(task backupjob.Task) (backupjob.Result, error) {
	task.Key, task.TempDir = f.repo.Key, cmp.Or(task.TempDir, f.top)
	return backupjob.Process{Program: f.program, Task: task, Pods: f.pods}.Serve(f.Context(), f.repo.Store)
}

func (f *fixture) tryBackup() (backupjob.Result, error) {
	r, err := f.run(backupjob.Task{Dir: f.volume, TempDir: filepath.Dir(f.volume),
		Operation: backupjob.Backup, Tree: f.last.Tree, Settled: f.last.Summary.Start, MaxFreeze: time.Minute})
	if err == nil {
		s := restic.Snapshot{Time: time.Now(), Tree: r.Tree, Summary: r.Summary}
		if err = f.repo.AddSnapshot(f.Context(), &s, f.last); err == nil {
			f.last = s
		}
	}
	return r, err
}

func (f *fixture) backup() backupjob.Result {
	f.Helper()
	r, err := f.tryBackup()
	f.must(err)
	return r
}

// tryRestore restores a tree to the directory with this name, which it returns.
func (f *fixture) tryRestore(tree restic.ID, name string) (string, error) {
	dir := filepath.Join(f.top, name)
	f.must(os.MkdirAll(dir, 0o700))
	_, err := f.run(backupjob.Task{Operation: backupjob.Restore, Tree: tree, Dir: dir, StateFile: dir + ".json"})
	return dir, err
}

// restores checks that the last backup is what the volume has.
func (f *fixture) restores(name string) {
	f.Helper()
	dir, err := f.tryRestore(f.last.Tree, name)
	f.must(err)
	f.equals(dir)
}

func (f *fixture) maintain() (restic.Health, error) {
	list, _, err := f.repo.Snapshots(f.Context())
	if err != nil {
		return restic.Health{}, err
	}
	m := restic.Maintenance{Parts: 1}
	for _, s := range list {
		m.Trees = append(m.Trees, s.Tree)
	}
	r, err := f.run(backupjob.Task{Operation: backupjob.Maintain, Maintenance: m})
	return r.Health, err
}

func (f *fixture) equals(dir string) {
	f.Helper()
	got, want := f.describe(dir), f.describe(f.volume)
	for name := range got {
		want[name] += ""
	}
	for name := range want {
		if got[name] != want[name] {
			f.Fatalf("%q:\n got %s\nwant %s", name, got[name], want[name])
		}
	}
}

// describe returns all that a backup has to keep, by file.
func (f *fixture) describe(dir string) map[string]string {
	all, firstNames := map[string]string{}, map[uint64]string{}
	f.must(filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		name, st := path[len(dir):], info.Sys().(*syscall.Stat_t)
		var content []byte
		if info.Mode().IsRegular() {
			content, err = os.ReadFile(path)
		}
		target, _ := os.Readlink(path)
		attributes, _ := xattr.Read(path)
		firstNames[st.Ino] = cmp.Or(firstNames[st.Ino], name)
		all[name] = fmt.Sprintln(info.Mode(), st.Uid, st.Gid, st.Mtim, target, attributes, firstNames[st.Ino], len(content), restic.Hash(content).Short())
		return err
	}))
	return all
}

// failing is a store that is away after a number of requests.
type failing struct {
	objectstore.Store
	left atomic.Int64
}

var errAway = errors.New("the target is away")

// interrupted calls do with a store that fails after n requests, and reports whether that has happened.
func (f *fixture) interrupted(n int, do func() error) bool {
	f.Helper()
	s := &failing{Store: f.repo.Store}
	s.left.Store(int64(n))
	f.repo.Store = s
	err := do()
	if f.repo.Store = s.Store; err != nil && !strings.Contains(err.Error(), errAway.Error()) {
		f.Fatalf("after %d requests: %v", n, err)
	}
	return err != nil
}

func (s *failing) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	if s.left.Add(-1) < 0 {
		return errAway
	}
	return s.Store.Put(ctx, name, write)
}

func (s *failing) Open(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if s.left.Add(-1) < 0 {
		return nil, errAway
	}
	return s.Store.Open(ctx, name, offset, length)
}

func (s *failing) Remove(ctx context.Context, name string) error {
	if s.left.Add(-1) < 0 {
		return errAway
	}
	return s.Store.Remove(ctx, name)
}
