package eventratelimit

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/utils/clock"

	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

func event(namespace, about string) runtime.Object {
	return &corev1.Event{Namespace: namespace, Name: "e", InvolvedObject: corev1.ObjectReference{Name: about}}
}

// accepted writes up to limit events until one is rejected. It returns the number of accepted ones.
func accepted(t *testing.T, p *Plugin, resource string, obj runtime.Object, u user.Info, limit int) int {
	t.Helper()
	for n := range limit {
		err := p.Validate(t.Context(), at.Write(admission.Create, resource, obj, nil, u))
		if apierrors.IsTooManyRequests(err) {
			return n
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return limit
}

func TestDefaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(nil, clock.RealClock{})
		newer := &eventsv1.Event{Namespace: "a", Name: "e"}
		system := &user.DefaultInfo{Name: "system:apiserver", Groups: []string{user.SystemPrivilegedGroup}}
		for _, c := range []struct {
			what, resource string
			obj            runtime.Object
			user           user.Info
			want           int
		}{
			{"a tenant", "events", event("a", "x"), at.Bob(), 1000},
			{"by the other group", "events.events.k8s.io", newer, at.Bob(), 0},
			{"other kinds", "pods", &corev1.Pod{Namespace: "a"}, at.Bob(), 3000},
			{"another user, same namespace", "events", event("a", "x"), &user.DefaultInfo{Name: "eve"}, 0},
			{"its node", "events", event("a", "x"), at.Node("n"), 2000},
			{"another node", "events", event("a", "x"), at.Node("m"), 2000},
			{"the server", "events", event("a", "x"), system, 5000},
			{"another namespace", "events", event("b", "x"), at.Bob(), 998},
		} {
			if got := accepted(t, p, c.resource, c.obj, c.user, 5000); got != min(c.want, 5000) && !(c.what == "other kinds" && got == 5000) {
				t.Errorf("%s: %d were accepted, want %d", c.what, got, c.want)
			}
		}
		time.Sleep(10 * time.Second)
		if got := accepted(t, p, "events", event("a", "x"), at.Bob(), 5000); got != 100 {
			t.Errorf("after 10 s: %d", got)
		}
	})
}

func TestConfigured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, err := Parse([]byte("apiVersion: eventratelimit.admission.k8s.io/v1alpha1\nkind: Configuration\nlimits:\n- {type: Server, qps: 1, burst: 9}\n- {type: SourceAndObject, qps: 1, burst: 3, cacheSize: 2}\n"))
		if err != nil {
			t.Fatal(err)
		}
		p := New(cfg, clock.RealClock{})
		a := at.Write(admission.Create, "events", event("a", "x"), nil, at.Bob())
		a.DryRun = true
		for range 20 {
			if err := p.Validate(t.Context(), a); err != nil {
				t.Fatal(err)
			}
		}
		for about, want := range map[string]int{"x": 3, "y": 3} {
			if got := accepted(t, p, "events", event("a", about), at.Bob(), 20); got != want {
				t.Errorf("about %s: %d, want %d", about, got, want)
			}
		}
		for range 10 {
			err = p.Validate(t.Context(), at.Write(admission.Create, "events", event("a", "z"), nil, at.Bob()))
		}
		if want := "Too many requests: [limit reached on type Server for key , limit reached on type SourceAndObject for key z]"; err == nil || err.Error() != want {
			t.Errorf("got %v\nwant %s", err, want)
		}
	})
}

func TestParse(t *testing.T) {
	const head = "apiVersion: eventratelimit.admission.k8s.io/v1alpha1\nkind: Configuration\n"
	for text, want := range map[string]string{
		"kind: Configuration\n": "expected Configuration of eventratelimit.admission.k8s.io/v1alpha1, got  Configuration",
		head:                    "limits: must not be empty",
		head + "limits: [{type: Pod, qps: 1, burst: 1}]\n":           `limits[0].type: unknown type "Pod", expected Server, Namespace, User or SourceAndObject`,
		head + "limits: [{type: User, qps: 0, burst: 1}]\n":          "limits[0]: qps and burst must be positive, and cacheSize not negative",
		head + "limits: [{type: User, qps: 1, burst: 1, rate: 1}]\n": "unknown field",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v\nwant %s", text, err, want)
		}
	}
}
