package etcd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skiff/store"
	"skiff/store/cluster"
	"skiff/store/etcd/etcdtest"
	"skiff/store/storetest"
)

// config returns the configuration of a server with an empty disk. Each test has its own prefix.
func config(t *testing.T, address, name string) Config {
	dir := t.TempDir()
	return Config{
		Endpoints: []string{"http://" + address}, Prefix: "/" + t.Name() + "#/", Dir: dir, Seed: cluster.SeedFile(dir),
		Name: name, Address: func() string { return name + ":6443" }, Logger: slog.New(slog.DiscardHandler),
	}
}

func open(t *testing.T, cfg Config) *Store {
	t.Helper()
	s, err := Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	if _, err := s.CatchUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

func join(t *testing.T, address, name string, first *Store) *Store {
	t.Helper()
	cfg := config(t, address, name)
	cfg.Cluster = first.Cluster()
	return open(t, cfg)
}

func put(t *testing.T, s store.Store, key, value string) int64 {
	t.Helper()
	revisions, err := s.Txn(t.Context(), store.Op{Key: key, Value: []byte(value), Expect: store.AnyRevision})
	if err != nil {
		t.Fatal(err)
	}
	return revisions[0]
}

func all(t *testing.T, s store.Store) []store.Item {
	t.Helper()
	list, err := s.List(t.Context(), "", store.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return list.Items
}

func wantSame(t *testing.T, got, want []store.Item) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("items (-want +got):\n%s", diff)
	}
}

func until(t *testing.T, s *Store, done func() bool) {
	t.Helper()
	if err := s.await(t.Context(), done); err != nil {
		t.Fatal(err)
	}
}

func TestSuite(t *testing.T) {
	e := etcdtest.Start(t, "http")
	storetest.Run(t, func(t *testing.T) store.Store { return open(t, config(t, e.Address, "a")) })
}

func TestServers(t *testing.T) {
	e := etcdtest.Start(t, "http")
	for name, test := range map[string]func(*testing.T, string){
		"Linearizable": testLinearizable, "Leadership": testLeadership, "Membership": testMembership, "Limits": testLimits,
		"Backup": testBackup, "Purge": testPurge, "Tampering": testTampering, "LargePages": testLargePages, "SameHead": testSameHead,
		"Compacted": testCompacted,
	} {
		t.Run(name, func(t *testing.T) { test(t, e.Address) })
	}
}

func testLinearizable(t *testing.T, address string) {
	a := open(t, config(t, address, "a"))
	servers, history := []*Store{a, join(t, address, "b", a), join(t, address, "c", a)}, storetest.NewHistory()
	var wg sync.WaitGroup
	for client := range 6 {
		rnd := rand.New(rand.NewPCG(uint64(client), 1))
		wg.Go(func() {
			for n := range 40 {
				if err := history.Operate(t.Context(), servers[client%3], client, rnd, fmt.Sprint("registers/", n%2), fmt.Sprint(client, n)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	history.Check(t)
	wantSame(t, all(t, servers[1]), all(t, a))
	wantSame(t, all(t, join(t, address, "late", a)), all(t, a))
}

func testLeadership(t *testing.T, address string) {
	a := open(t, config(t, address, "a"))
	b := join(t, address, "b", a)
	term, err := a.Lead(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if leads, err := b.CatchUp(t.Context()); leads || err != nil {
		t.Fatalf("the second server leads: %v, %v", leads, err)
	}
	// b takes over before a has noticed anything, as after a long pause of a.
	a.mu.Lock()
	_, err = b.txn(t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{b.keys.delete(aliveKey + "a")}})
	if err == nil {
		_, err = b.Lead(t.Context())
	}
	a.mu.Unlock()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.Txn(context.WithoutCancel(term), store.Op{Key: "late", Value: []byte("x")}); !errors.Is(err, store.ErrFenced) {
		t.Errorf("write of the former leader: %v", err)
	}
	<-term.Done()
	b.Close()
	if _, err := a.Lead(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func testMembership(t *testing.T, address string) {
	a := open(t, config(t, address, "z"))
	b := join(t, address, "b", a)
	want := []store.Server{{ID: "z", Address: "z:6443", External: true, Leader: true, Reachable: true}, {ID: "b", Address: "b:6443", External: true, Reachable: true}}
	if diff := cmp.Diff(want, a.Servers(t.Context())); diff != "" {
		t.Errorf("servers (-want +got):\n%s", diff)
	}
	if err := a.Remove(t.Context(), "b"); err != nil || a.IsServer("b") {
		t.Fatalf("b was not removed: %v", err)
	}
	until(t, b, func() bool { return b.down != nil })
	b.Close()
	stranger, lost := config(t, address, "c"), config(t, address, "d")
	lost.Cluster, lost.Prefix = a.Cluster(), "/elsewhere/"
	for want, cfg := range map[string]Config{"was removed": b.cfg, "already has a cluster": stranger, "does not have the cluster": lost} {
		if _, err := Open(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	a.Close()
	if again := open(t, a.cfg); again.Cluster() != a.Cluster() {
		t.Error("a restart has created another cluster")
	}
}

func testLimits(t *testing.T, address string) {
	s := open(t, config(t, address, "a"))
	var ops []store.Op
	for i := range maxOps {
		ops = append(ops, store.Op{Key: fmt.Sprint("pods/", i), Value: []byte("x")})
	}
	if revisions, err := s.Txn(t.Context(), ops...); err != nil || revisions[maxOps-1] != maxOps || s.Revision() != maxOps {
		t.Fatalf("revision %d: %v", s.Revision(), err)
	}
	for _, size := range []int{1600 << 10, 3 << 20} {
		if _, err := s.Txn(t.Context(), store.Op{Key: "large", Value: make([]byte, size)}); !errors.Is(err, store.ErrTooLarge) {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
	wantSame(t, all(t, join(t, address, "b", s)), all(t, s))
}

func backUp(t *testing.T, s interface {
	Backup(context.Context, io.Writer) (int64, error)
}, dir string,
) {
	t.Helper()
	if err := cluster.Seed(dir, func(w io.Writer) error { _, err := s.Backup(t.Context(), w); return err }); err != nil {
		t.Fatal(err)
	}
}

// testBackup moves a cluster to the embedded store and back.
func testBackup(t *testing.T, address string) {
	first := open(t, config(t, address, "a"))
	storetest.Fill(t, first, "pods/", 1200, 2<<10)
	dir := t.TempDir()
	backUp(t, first, dir)
	embedded, err := cluster.Open(cluster.Config{Dir: dir, NodeID: "a", Logger: first.cfg.Logger})
	if err != nil {
		t.Fatal(err)
	}
	defer embedded.Close()
	wantSame(t, all(t, embedded), all(t, first))
	last := put(t, embedded, "nodes/n", "1")
	cfg := config(t, address, "a")
	cfg.Prefix, cfg.Cluster = "/restored/", first.Cluster()
	backUp(t, embedded, cfg.Dir)
	restored := open(t, cfg)
	wantSame(t, all(t, restored), all(t, embedded))
	if _, err := restored.Watch("", last); !errors.Is(err, store.ErrCompacted) {
		t.Errorf("watch from before the restore: %v", err)
	}
	if _, err := os.Stat(cfg.Seed); err == nil {
		t.Error("the seed was kept")
	}
}

func testPurge(t *testing.T, address string) {
	s := open(t, config(t, address, "a"))
	put(t, s, "secrets/s", "clear")
	s.mu.Lock()
	old := &pb.RangeRequest{Key: s.keys.of(itemsKey + "secrets/s"), Revision: s.headAt}
	s.mu.Unlock()
	put(t, s, "secrets/s", "encrypted")
	if r, err := s.kv.Range(t.Context(), old); err != nil || !bytes.HasSuffix(r.Kvs[0].Value, []byte("clear")) {
		t.Fatalf("before the purge: %v, %v", r, err)
	}
	if err := s.Purge(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	if r, err := s.kv.Range(t.Context(), old); err == nil {
		t.Errorf("etcd still has %v", r)
	}
	if generation, _ := s.Purged(); generation != 3 {
		t.Errorf("generation %d", generation)
	}
}

func testTampering(t *testing.T, address string) {
	s := open(t, config(t, address, "a"))
	w, err := s.Watch("pods/", put(t, s, "pods/p", "1"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.txn(t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{s.keys.delete(itemsKey + "pods/p")}}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Next(t.Context()); !errors.Is(err, store.ErrCompacted) {
		t.Errorf("watch: %v", err)
	}
	wantSame(t, all(t, s), nil)
}

// testLargePages joins through a network that is too slow for responses with more than 40 keys.
func testLargePages(t *testing.T, address string) {
	a := open(t, config(t, address, "a"))
	for i := range 60 {
		put(t, a, fmt.Sprint("definitions/", i), strings.Repeat("x", 50<<10))
	}
	cfg := config(t, address, "b")
	cfg.Cluster = a.Cluster()
	slow := func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		err := call(ctx, method, request, reply, conn, opts...)
		if page, ok := reply.(*pb.RangeResponse); ok && len(page.Kvs) > 40 {
			return status.Error(codes.DeadlineExceeded, "too slow")
		}
		return err
	}
	cfg.dialOptions = []grpc.DialOption{grpc.WithUnaryInterceptor(slow)}
	wantSame(t, all(t, open(t, cfg)), all(t, a))
}

// testSameHead pretends that etcd has lost changes that are not part of a write, such as sessions.
func testSameHead(t *testing.T, address string) {
	s := open(t, config(t, address, "a"))
	put(t, s, "pods/p", "1")
	s.mu.Lock()
	s.position += 1000
	s.stopWatch(nil)
	s.mu.Unlock()
	until(t, s, func() bool { return s.loads > 1 })
	put(t, s, "pods/p", "2")
}

// testCompacted compacts changes that a server has missed.
func testCompacted(t *testing.T, address string) {
	a := open(t, config(t, address, "a"))
	b := join(t, address, "b", a)
	until(t, b, func() bool { return b.alive["b"] != "" })
	b.mu.Lock()
	b.stopWatch(nil)
	put(t, a, "pods/p", "1")
	put(t, a, "pods/q", "1")
	err := a.Purge(t.Context(), 1)
	b.mu.Unlock()
	if err != nil {
		t.Fatal(err)
	}
	until(t, b, func() bool { return b.loads > 1 })
	put(t, b, "pods/r", "1")
	wantSame(t, all(t, b), all(t, a))
}

// TestOutage stops etcd, and brings it back with an earlier state.
func TestOutage(t *testing.T) {
	t.Parallel()
	e := etcdtest.Start(t, "http")
	s := open(t, config(t, e.Address, "a"))
	put(t, s, "pods/kept", "1")
	kept, saved := all(t, s), filepath.Join(t.TempDir(), "saved")
	e.Kill()
	if err := os.CopyFS(saved, os.DirFS(e.Dir)); err != nil {
		t.Fatal(err)
	}
	until(t, s, func() bool { return s.down != nil })
	if _, err := s.Txn(t.Context(), store.Op{Key: "pods/refused", Value: []byte("1")}); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("write without etcd: %v", err)
	}
	if _, _, err := s.Get(t.Context(), "pods/kept", store.ReadOptions{Stale: true}); err != nil {
		t.Errorf("stale read without etcd: %v", err)
	}
	e.Restart()
	until(t, s, s.leads)
	for range 10 {
		put(t, s, "pods/lost", "1")
	}
	seen := s.Revision()
	e.Kill()
	if err := errors.Join(os.RemoveAll(e.Dir), os.Rename(saved, e.Dir)); err != nil {
		t.Fatal(err)
	}
	e.Restart()
	until(t, s, func() bool { return s.loads > 1 && s.leads() })
	wantSame(t, all(t, s), kept)
	if next := put(t, s, "pods/new", "1"); next <= seen {
		t.Errorf("revision %d is used again", next)
	}
}
