package manifests

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"

	"k8s.io/utils/clock"

	"skiff/internal/protocol/compose"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/reconcile/events"
	"skiff/server/manifests/application"
	"skiff/server/manifests/fileset"
	"skiff/server/manifests/folder"
	"skiff/store"
)

// serverCommand runs the commands of a script that are about servers and their files.
func (s *script) serverCommand(cmd, arg string) error {
	switch cmd {
	case "on":
		return s.choose(arg)
	case "sh":
		sh := exec.Command("sh", "-ec", arg)
		sh.Dir = s.path()
		if out, err := sh.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
	case "start":
		s.start()
	case "stop":
		s.stop(s.server)
	case "fail":
		s.failing.key.Store(new(arg))
	case "leave":
		s.left = s.server
		return s.Forget(s.t.Context(), s.server)
	case "settle":
		return folder.MarkUntouched(s.path())
	case "backup":
		list, err := s.store.List(s.t.Context(), fileset.Prefix, store.ListOptions{})
		s.backup = list.Items
		return err
	case "restore":
		return s.replaceFiles(s.backup)
	case "cluster":
		s.cluster = arg
		return s.replaceFiles(nil)
	case "unstore":
		_, err := s.request(http.MethodDelete, Path+"?name="+arg)
		return err
	case "reapply":
		_, err := s.request(http.MethodPut, Path)
		return err
	case "confirm":
		return s.folders[s.server].Confirm(s.t.Context(), ApplicationName(arg))
	case "conversions":
		if n := fmt.Sprint(s.conversions.Swap(0)); n != arg {
			return fmt.Errorf("there were %s", n)
		}
	case "list":
		got, err := s.list()
		if err != nil {
			return err
		}
		return controllertest.Compare(s.ar, arg, got)
	default:
		return fmt.Errorf("unknown command")
	}
	return nil
}

// failingStore lets one write fail.
type failingStore struct {
	store.Store
	key atomic.Pointer[string]
	// before, if not nil, gets the first key of each write.
	before func(key string)
}

func (f *failingStore) Txn(ctx context.Context, ops ...store.Op) ([]int64, error) {
	if f.before != nil {
		f.before(ops[0].Key)
	}
	if key := f.key.Load(); key != nil && strings.HasSuffix(ops[0].Key, *key) && f.key.CompareAndSwap(key, nil) {
		return nil, store.ErrUnavailable
	}
	return f.Store.Txn(ctx, ops...)
}

func (s *script) path(names ...string) string {
	return filepath.Join(s.root, s.server, filepath.Join(names...))
}

func (s *script) choose(server string) error {
	s.server = server
	if _, err := os.Stat(s.path()); err == nil {
		return nil
	}
	return os.MkdirAll(s.path("manifests"), 0o700)
}

// wake simulates an inotify event on all servers.
func (s *script) wake() { close(*s.changed.Swap(new(make(chan struct{})))) }

// background runs f until the result is called.
func (s *script) background(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); f(ctx) }()
	return func() { cancel(); <-ended }
}

func (s *script) start() {
	s.folders[s.server] = folder.New(folder.Config{
		Applications: &application.Converter{Run: s.convert, Client: s.Client, Server: s.server, DataDir: s.path(), IsServer: s.IsServer, Listeners: listeners}, Try: s.Try,
		DataDir: s.path(), Cluster: s.cluster, Server: s.server, Set: s.Set, Objects: ObjectNames, Applied: AppliedEarlier(s.Client), Logger: s.log,
		Watch: func([]string) (<-chan struct{}, func(), error) { return *s.changed.Load(), func() {}, nil },
	})
	s.running[s.server] = s.background(s.folders[s.server].Run)
	if len(s.running) == 1 {
		s.stopLeader = s.background(s.lead)
	}
}

func (s *script) convert(ctx context.Context, request compose.Request, read compose.Reader) (*compose.Result, error) {
	s.conversions.Add(1)
	return compose.Run(ctx, s.converter, request, read)
}

// listeners are those of a box with sshd and systemd-resolved.
func listeners(string) ([]netip.AddrPort, error) {
	return []netip.AddrPort{netip.MustParseAddrPort("[::]:22"), netip.MustParseAddrPort("127.0.0.53:53")}, nil
}

func (s *script) lead(ctx context.Context) {
	sink := events.NewBroadcaster(s.Client, clock.RealClock{}, s.log)
	defer sink.Close()
	c := New(Config{Cluster: s.Cluster, Events: sink.NewRecorder("manifests"), Logger: s.log})
	if err := reconcile.Run(ctx, reconcile.Config{Logger: s.log}, []reconcile.Controller{c}); err != nil {
		s.t.Error(err)
	}
}

func (s *script) stop(server string) {
	s.running[server]()
	delete(s.running, server)
	s.stopLeader()
	if len(s.running) > 0 {
		s.stopLeader = s.background(s.lead)
	}
}

func (s *script) stopAll() {
	for server := range s.running {
		s.stop(server)
	}
}

func (s *script) replaceFiles(with []store.Item) error {
	list, err := s.store.List(s.t.Context(), fileset.Prefix, store.ListOptions{})
	for i := 0; err == nil && i < len(list.Items); i++ {
		_, err = s.store.Txn(s.t.Context(), store.Op{Key: list.Items[i].Key, Expect: store.AnyRevision})
	}
	for i := 0; err == nil && i < len(with); i++ {
		_, err = s.store.Txn(s.t.Context(), store.Op{Key: with[i].Key, Value: with[i].Value})
	}
	return err
}

func (s *script) request(method, path string) ([]byte, error) {
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequestWithContext(s.t.Context(), method, path, nil))
	if w.Code != http.StatusOK {
		return nil, fmt.Errorf("%d %s", w.Code, w.Body)
	}
	return w.Body.Bytes(), nil
}

func (s *script) list() (string, error) {
	var o Overview
	answer, err := s.request(http.MethodGet, Path)
	if err == nil {
		err = json.Unmarshal(answer, &o)
	}
	var b strings.Builder
	for _, f := range o.Files {
		fmt.Fprintf(&b, "%s from %s, copies %v, stale %v\n", f.Name, f.Server, f.Copies, f.Stale)
	}
	for _, l := range o.LeftBehind {
		fmt.Fprintf(&b, "left: %s of %s: %s\n", l.Object, l.File, l.Reason)
	}
	for _, p := range o.Problems {
		fmt.Fprintf(&b, "problem: %s | %s | %s\n", p.What, p.Detail, p.Do)
	}
	return strings.ReplaceAll(b.String(), s.root, ""), err
}
