package image

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	fakert "skiff/runtime/cri/fake"
)

func TestWithTag(t *testing.T) {
	for in, want := range map[string]string{
		"busybox": "busybox:latest", "busybox:1": "busybox:1", "reg:5000/a/b": "reg:5000/a/b:latest",
		"a@sha256:" + strings.Repeat("0", 64): "a@sha256:" + strings.Repeat("0", 64),
	} {
		if got, err := WithTag(in); err != nil || got != want {
			t.Errorf("WithTag(%q) = %q, %v, want %q", in, got, err, want)
		}
	}
	if _, err := WithTag("Not An Image"); err == nil {
		t.Error("an invalid image name was accepted")
	}
}

func TestPullErrorsByKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := fakert.New(fakert.Options{Registry: []string{"app"}})
		m := New(rt, record.NewFakeRecorder(100), Config{})
		r := Request{Pod: &corev1.Pod{}, Image: "app", Policy: corev1.PullIfNotPresent}
		for _, c := range []struct {
			text string
			kind error
		}{
			{"RegistryUnavailable: connection refused", ErrRegistryUnavailable},
			{"SignatureValidationFailed: no signature", ErrSignatureValidation},
			{"something else", ErrImagePull},
		} {
			rt.Fail("PullImage", errors.New(c.text))
			if _, err := m.Ensure(t.Context(), r); !errors.Is(err, c.kind) {
				t.Errorf("%q: %v, want %v", c.text, err, c.kind)
			}
			if _, err := m.Ensure(t.Context(), r); !errors.Is(err, ErrImagePullBackOff) || !strings.Contains(err.Error(), c.kind.Error()) {
				t.Errorf("right after %q: %v", c.text, err)
			}
			time.Sleep(m.RetryAfter(r) + time.Second)
		}
		if img, err := m.Ensure(t.Context(), r); err != nil || img.GetId() == "" {
			t.Errorf("after the back-off: %v, %v", img, err)
		}
	})
}

// TestSlowPulls checks that a namespace whose registry never sends anything does not stop the pulls of others.
func TestSlowPulls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(fakert.New(fakert.Options{Registry: []string{"app"}, PullDelay: time.Hour}), record.NewFakeRecorder(100), Config{})
		pull := func(namespace string) error {
			_, err := m.Ensure(t.Context(), Request{Pod: &corev1.Pod{Namespace: namespace}, Image: "app", Policy: corev1.PullAlways})
			return err
		}
		var others sync.WaitGroup
		for range 10 {
			others.Go(func() { _ = pull("slow") })
		}
		synctest.Wait()
		start := time.Now()
		if err := pull("web"); err != nil || time.Since(start) != time.Hour {
			t.Errorf("the pull took %v: %v", time.Since(start), err)
		}
		others.Wait()
		if took := time.Since(start); took != 4*time.Hour {
			t.Errorf("ten pulls of a namespace took %v", took)
		}
	})
}

// TestMissingDigest checks that users learn why an imported image is not found by its digest.
func TestMissingDigest(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("0", 64)
	for name, explained := range map[string]bool{"app:1" + digest: true, "app" + digest: true, "app:2" + digest: false, "other" + digest: false, "other": false} {
		events := record.NewFakeRecorder(10)
		m := New(fakert.New(fakert.Options{Images: []string{"app:1"}}), events, Config{})
		if _, err := m.Ensure(t.Context(), Request{Pod: &corev1.Pod{}, Image: name, Policy: corev1.PullNever}); !errors.Is(err, ErrImageNeverPull) {
			t.Errorf("%s: %v", name, err)
		}
		found := false
		for len(events.Events) > 0 {
			found = strings.Contains(<-events.Events, "skiff images import --name "+name+" FILE") || found
		}
		if found != explained {
			t.Errorf("%s: explained: %v", name, found)
		}
	}
}

// offline has images, but cannot pull any.
type offline struct{ *fakert.Runtime }

func (offline) PullImage(context.Context, *runtimeapi.PullImageRequest) (*runtimeapi.PullImageResponse, error) {
	return nil, errors.New("no such host")
}

func TestPullPolicyIsExplained(t *testing.T) {
	for name, explained := range map[string]bool{"app:1": true, "other:1": false} {
		events := record.NewFakeRecorder(10)
		m := New(offline{fakert.New(fakert.Options{Images: []string{"app:1"}})}, events, Config{})
		if _, err := m.Ensure(t.Context(), Request{Pod: &corev1.Pod{}, Image: name, Policy: corev1.PullAlways}); !errors.Is(err, ErrImagePull) {
			t.Errorf("%s: %v", name, err)
		}
		found := false
		for len(events.Events) > 0 {
			found = strings.Contains(<-events.Events, "IfNotPresent") || found
		}
		if found != explained {
			t.Errorf("%s: explained: %v", name, found)
		}
	}
}
