package image

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/cri/fake"
)

// store is a node's images with a disk of 100 MiB. Each image takes 4 MiB.
type store struct {
	t       *testing.T
	rt      *fake.Runtime
	m       *Manager
	others  int64
	used    []string
	needed  []string
	unknown error
	events  []string
}

func newStore(t *testing.T) *store {
	s := &store{t: t, rt: fake.New(fake.Options{Images: []string{"preloaded"}, Registry: []string{"a", "b", "c", "d"}})}
	s.m = New(s.rt, record.NewFakeRecorder(1000), Config{})
	return s
}

func (s *store) pull(name string) {
	s.t.Helper()
	if _, err := s.m.Ensure(s.t.Context(), Request{Pod: &corev1.Pod{}, Image: name, Policy: corev1.PullIfNotPresent}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *store) images() []string {
	s.t.Helper()
	resp, err := s.rt.ListImages(s.t.Context(), &runtimeapi.ListImagesRequest{})
	if err != nil {
		s.t.Fatal(err)
	}
	var names []string
	for _, img := range resp.Images {
		name := img.RepoTags[0][strings.LastIndex(img.RepoTags[0], "/")+1:]
		names = append(names, strings.TrimSuffix(name, ":latest"))
	}
	slices.Sort(names)
	return names
}

func (s *store) id(name string) string {
	s.t.Helper()
	resp, err := s.rt.ImageStatus(s.t.Context(), &runtimeapi.ImageStatusRequest{Image: &runtimeapi.ImageSpec{Image: name}})
	if err != nil || resp.Image == nil {
		s.t.Fatalf("%s: %v, %v", name, resp, err)
	}
	return resp.Image.Id
}

func (s *store) collector(cfg Collection) *Collector {
	part := func(percent int64) func(int64) int64 {
		return func(capacity int64) int64 { return capacity * percent / 100 }
	}
	cfg.Start, cfg.Stop, cfg.MinimumAge = part(15), part(20), 2*time.Minute
	return s.m.NewCollector(cfg, CollectorDeps{
		Names: func() ([]string, error) { return s.needed, s.unknown },
		IDs:   func() []string { return s.used },
		Space: func(context.Context) (int64, int64, error) {
			return (100-s.others)<<20 - int64(len(s.images()))*4<<20, 100 << 20, nil
		},
		Event: func(reason, _ string) { s.events = append(s.events, reason) },
	})
}

func TestCollector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		c := s.collector(Collection{})
		for _, name := range []string{"a", "b", "c", "d"} {
			s.pull(name)
		}
		expect := func(what string, want ...string) {
			t.Helper()
			if got := s.images(); !slices.Equal(got, want) {
				t.Errorf("%s: %v, want %v", what, got, want)
			}
		}
		time.Sleep(time.Hour)
		c.collect(t.Context())
		expect("with enough space", "a", "b", "c", "d", "preloaded")

		s.used = []string{s.id("b")}
		c.collect(t.Context())
		time.Sleep(time.Minute)
		s.used, s.needed = []string{s.id("c")}, []string{"d"}
		s.others = 68 // 12 MiB are free; 20 are wanted
		c.collect(t.Context())
		expect("only what is unused and was pulled", "c", "d", "preloaded")
		if len(s.events) > 0 {
			t.Errorf("events: %v", s.events)
		}

		s.others = 90
		s.used, s.needed = nil, nil
		s.unknown = errors.New("not known yet")
		c.RemoveUnused(t.Context())
		expect("while the pods are not known", "c", "d", "preloaded")
		s.unknown = nil
		s.pull("a")
		for range 3 {
			c.collect(t.Context())
		}
		expect("nothing that was just pulled or imported", "a", "preloaded")
		if !slices.Equal(s.events, []string{"FreeDiskSpaceFailed"}) {
			t.Errorf("events: %v", s.events)
		}

		if err := s.m.RecordImported(t.Context(), []string{"a"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		c.RemoveUnused(t.Context())
		expect("an image that was pulled and imported", "a", "preloaded")
	})
}

// TestCollectorWithLateSpace has a disk that lacks one byte, and frees the blocks of deleted files late.
func TestCollectorWithLateSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		c := s.collector(Collection{})
		c.cfg.Stop = c.cfg.Start
		c.deps.Space = func(context.Context) (int64, int64, error) { return 15<<20 - 1, 100 << 20, nil }
		for _, name := range []string{"a", "b", "c"} {
			s.pull(name)
			time.Sleep(time.Hour)
		}
		c.collect(t.Context())
		if got := s.images(); !slices.Equal(got, []string{"b", "c", "preloaded"}) || len(s.events) > 0 {
			t.Errorf("images: %v, events: %v", got, s.events)
		}
	})
}

func TestMaximumAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		c := s.collector(Collection{MaximumAge: 24 * time.Hour})
		s.pull("a")
		s.pull("b")
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); _ = c.Run(ctx) }()
		s.used = []string{s.id("b")}
		synctest.Sleep(23 * time.Hour)
		before := s.images()
		synctest.Sleep(2 * time.Hour)
		if after := s.images(); len(before) != 3 || !slices.Equal(after, []string{"b", "preloaded"}) {
			t.Errorf("after 23 hours %v, after 25 hours %v", before, after)
		}
		cancel()
		<-done
	})
}
