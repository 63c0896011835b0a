package audit

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/apis/audit"
)

func TestShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShares(&Config{Path: "log", MaxSize: 4, MaxBackups: 2, MaxAge: 10}) // shares of 1 MiB
		const mib = 1 << 20
		admin := authenticationv1.UserInfo{Username: "root", Groups: []string{"system:masters"}}
		by := func(name, verb string) *audit.Event {
			return &audit.Event{User: authenticationv1.UserInfo{Username: name}, Verb: verb}
		}
		for i, step := range []struct {
			after time.Duration
			event *audit.Event
			size  int
			want  place
		}{
			{0, by("system:serviceaccount:a:one", "patch"), mib, inLog},
			{0, by("system:serviceaccount:a:one", "patch"), 1, inBoth},
			{0, by("system:serviceaccount:a:one", "patch"), 1, inOverflow},
			{0, by("system:serviceaccount:a:one", "delete"), 1, inBoth},
			{0, by("system:serviceaccount:a:two", "patch"), 1, inBoth},
			{0, by("system:serviceaccount:b:one", "patch"), mib, inLog},
			{0, by("", "get"), mib, inLog},
			{0, by("system:anonymous", "get"), 1, inBoth},
			{0, &audit.Event{User: admin}, 2 * mib, inLog},
			{0, &audit.Event{User: admin, ImpersonatedUser: &authenticationv1.UserInfo{Username: "ann"}}, 2 * mib, inBoth},
			{day, by("system:serviceaccount:a:one", "patch"), mib / 10, inLog},
			{0, by("system:serviceaccount:a:one", "patch"), 10, inBoth},
		} {
			time.Sleep(step.after)
			if got := s.place(step.event, step.size); got != step.want {
				t.Errorf("step %d: got %d, want %d", i, got, step.want)
			}
		}
		logged := 0
		for i := range 2 * maxKinds {
			if s.place(by("mallory", fmt.Sprint("verb", i)), 2*mib) == inBoth {
				logged++
			}
		}
		exec := by("mallory", "create")
		exec.ResponseStatus, exec.ObjectRef = &metav1.Status{Code: 101}, &audit.ObjectReference{Resource: "pods", Subresource: "exec"}
		if s.place(exec, 2*mib) != inBoth || s.place(exec, 2*mib) != inOverflow {
			t.Error("after all these kinds, a successful one is not in the log exactly once")
		}
		for i := range 2 * maxShares {
			s.place(by(fmt.Sprint("user", i), "get"), 1000)
		}
		if logged != maxKinds || len(s.clients) > maxShares+1 {
			t.Errorf("%d kinds are logged, and there are %d shares", logged, len(s.clients))
		}
	})
}
