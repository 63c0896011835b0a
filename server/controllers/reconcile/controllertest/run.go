package controllertest

import (
	"context"
	"flag"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/rogpeppe/go-internal/txtar"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/events"
)

var update = flag.Bool("update", false, "rewrite the expected output of scripts")

// Env contains the dependencies of the controllers under test.
type Env struct {
	API       *API
	Client    kubernetes.Interface
	Metadata  metadata.Interface
	Informers informers.Factory
	Events    record.EventRecorder
	Clock     clock.WithDelayedExecution
}

// Build returns the controllers under test.
type Build func(e Env) ([]reconcile.Controller, error)

// Script runs each testdata/*.txtar of the test's package against the controllers.
//
// A script is the comment of the archive, with one command per line. Its files contain objects and
// expected output:
//
//	apply FILE...            create or update the objects in the files
//	delete RESOURCE NS/NAME [orphan|foreground]
//	patch RESOURCE[/status] NS/NAME JSON    merge patch
//	kubelet on|off           simulate nodes: schedule pods, make them ready, complete deletions
//	finish NS/NAME CODE      terminate a pod's containers with this exit code
//	sleep DURATION           advance virtual time
//	quiet DURATION           like sleep, but fail if anything is written
//	restart                  restart the controllers
//	expect FILE RESOURCE PATH...    compare a table of the resource's objects
//	count RESOURCE N         compare the number of the resource's objects with N or MIN-MAX
//	peek FILE RESOURCE PATH...      like expect, for a transient state; skipped with faults
//
// The controllers have the users and roles that they have in a server; see Enforce.
//
// Pods with the label test=broken never become ready. Nodes reject pods with test=refused. Admission
// replaces the labels of those with test=relabeled.
//
// The flag -update rewrites the files of expect and peek.
func Script(t *testing.T, build Build) { ScriptDir(t, "testdata", build) }

// ScriptDir is like Script for another directory, which allows a different configuration of the
// controllers.
func ScriptDir(t *testing.T, dir string, build Build) {
	Each(t, dir, func(t *testing.T, ar *txtar.Archive) {
		synctest.Test(t, func(t *testing.T) { runScript(t, build, ar, nil) })
	})
}

// Each runs f for each *.txtar file in a directory. With -update, it writes the archive back.
func Each(t *testing.T, dir string, f func(t *testing.T, ar *txtar.Archive)) {
	files, err := filepath.Glob(filepath.Join(dir, "*.txtar"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts in %s: %v", dir, err)
	}
	for _, path := range files {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txtar"), func(t *testing.T) {
			ar, err := txtar.ParseFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if *update {
				defer func() {
					if err := os.WriteFile(path, txtar.Format(ar), 0o644); err != nil {
						t.Error(err)
					}
				}()
			}
			f(t, ar)
		})
	}
}

// Faults runs the scripts while every nth write of the controllers fails, half of them after they
// were executed. The controllers must still reach the expected states, but expect and count wait
// for them, and quiet allows retries at its beginning.
func Faults(t *testing.T, build Build, every ...int) {
	files, _ := filepath.Glob("testdata/*.txtar")
	for _, f := range files {
		for _, n := range every {
			t.Run(strings.TrimSuffix(filepath.Base(f), ".txtar"), func(t *testing.T) {
				ar, err := txtar.ParseFile(f)
				if err != nil {
					t.Fatal(err)
				}
				if strings.Contains(string(ar.Comment), "# no faults") {
					t.Skip("the script does not support faults")
				}
				synctest.Test(t, func(t *testing.T) { runScript(t, build, ar, &faults{every: n}) })
			})
		}
	}
}

// session is a run of the controllers.
type session struct {
	t      *testing.T
	api    *API
	build  Build
	fault  *faults
	user   kubernetes.Interface // without injected faults
	cancel context.CancelFunc
	done   sync.WaitGroup
	env    Env
	agent  *kubelet
}

func newSession(t *testing.T, build Build, f *faults) *session {
	api := NewAPI()
	user, err := kubernetes.NewForConfig(api.Config())
	if err != nil {
		t.Fatal(err)
	}
	s := &session{t: t, api: api, build: build, fault: f, user: user}
	s.start()
	return s
}

func (s *session) start() {
	ctx, cancel := context.WithCancel(s.t.Context())
	s.cancel = cancel
	cfg := s.api.Config()
	if s.fault != nil {
		cfg.Transport = &faulty{api: s.api, faults: s.fault}
	}
	cfg = Enforce(s.t, cfg, identity.ControllerManager)
	client, err := kubernetes.NewForConfig(cfg)
	if err != nil {
		s.t.Fatal(err)
	}
	meta, err := metadata.NewForConfig(cfg)
	if err != nil {
		s.t.Fatal(err)
	}
	log := slog.New(slog.NewTextHandler(testWriter{s}, nil))
	sink := events.NewBroadcaster(s.user, clock.RealClock{}, log)
	f := informers.New(s.user, informers.Options{})
	s.env = Env{API: s.api, Client: client, Metadata: meta, Informers: f, Events: sink.NewRecorder("test"), Clock: clock.RealClock{}}
	list, err := s.build(s.env)
	if err != nil {
		s.t.Fatal(err)
	}
	list = WithUsers(s.t, list...)
	s.done.Go(func() {
		err := reconcile.Run(ctx, reconcile.Config{Logger: log, StartInformers: f.Start, AwaitObject: s.api.awaitObject}, list)
		if err != nil {
			s.t.Error(err)
		}
		f.Shutdown()
		sink.Close()
	})
	synctest.Wait()
}

func (s *session) stop() {
	s.cancel()
	s.done.Wait()
}

// testWriter drops the controllers' logs in tests with injected faults.
type testWriter struct{ s *session }

func (t testWriter) Write(p []byte) (int, error) {
	if t.s.fault == nil && testing.Verbose() {
		t.s.t.Logf("%s", p)
	}
	return len(p), nil
}

var _ io.Writer = testWriter{}

// NewEnv returns an Env with its own API, for tests that run no controllers.
func NewEnv(t *testing.T) Env {
	api := NewAPI()
	client, err := kubernetes.NewForConfig(api.Config())
	if err != nil {
		t.Fatal(err)
	}
	meta, err := metadata.NewForConfig(api.Config())
	if err != nil {
		t.Fatal(err)
	}
	return Env{
		API: api, Client: client, Metadata: meta, Informers: informers.New(client, informers.Options{}),
		Events: &record.FakeRecorder{}, Clock: clock.RealClock{},
	}
}

// Start runs the controllers against their own API until stop is called.
func Start(t *testing.T, build Build) (stop func()) {
	s := newSession(t, build, nil)
	return s.stop
}
