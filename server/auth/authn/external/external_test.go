package external

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
)

// other is an external authenticator that accepts every token and uses it as the user name.
type other struct {
	asked   atomic.Int64
	most    atomic.Int64
	at      atomic.Int64
	takes   time.Duration
	refuses bool
}

func (o *other) AuthenticateToken(ctx context.Context, text string) (*authenticator.Response, bool, error) {
	o.asked.Add(1)
	o.most.Store(max(o.most.Load(), o.at.Add(1)))
	defer o.at.Add(-1)
	select {
	case <-ctx.Done():
		return nil, false, fmt.Errorf("gave up: %v", ctx.Err()) // like upstream's, the error does not wrap its cause
	case <-time.After(o.takes):
	}
	if text == "panic" {
		panic("at the disco")
	}
	audiences, _ := authenticator.AudiencesFrom(ctx)
	return &authenticator.Response{User: &user.DefaultInfo{Name: text}, Audiences: audiences}, !o.refuses, nil
}

func TestRemembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &other{takes: time.Millisecond}
		g := New(Config{Name: "it", Authenticator: o, TTL: time.Minute})
		ask := func(ctx context.Context, text string, asked int64) {
			t.Helper()
			before := o.asked.Load()
			if resp, ok, err := g.AuthenticateToken(ctx, text); !ok || err != nil || resp.User.GetName() != text {
				t.Errorf("%s: %v, %t, %v", text, resp, ok, err)
			}
			if n := o.asked.Load() - before; n != asked {
				t.Errorf("%s: %d calls, want %d", text, n, asked)
			}
		}
		ask(t.Context(), "carol", 1)
		ask(t.Context(), "carol", 0)
		ask(t.Context(), "dave", 1)
		ask(authenticator.WithAudiences(t.Context(), authenticator.Audiences{"vault"}), "carol", 1)
		ask(authenticator.WithAudiences(t.Context(), authenticator.Audiences{"vault"}), "carol", 0)
		time.Sleep(time.Minute)
		ask(t.Context(), "carol", 1)
		// Tokens of other users do not displace a recently used one.
		for n := range cacheSize - 1 {
			ask(t.Context(), fmt.Sprint("user", n), 1)
		}
		ask(t.Context(), "carol", 0)
		o.refuses = true
		for range 3 {
			if _, ok, err := g.AuthenticateToken(t.Context(), "eve"); ok || err != nil {
				t.Errorf("eve: %t, %v", ok, err)
			}
		}
		if n := g.rejected.Len(); n != 1 {
			t.Errorf("%d rejections are cached", n)
		}
	})
}

// TestFlood checks that the number of concurrent calls is limited, that concurrent requests with
// the same token share a call, and that all requests end.
func TestFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &other{takes: 4 * time.Second}
		g := New(Config{Name: "it", Authenticator: o})
		var good, late atomic.Int64
		var all sync.WaitGroup
		for n := range 4 * maxConcurrent {
			for range 3 {
				all.Go(func() {
					_, ok, err := g.AuthenticateToken(t.Context(), fmt.Sprint("user", n))
					switch {
					case ok:
						good.Add(1)
					case apierrors.IsServiceUnavailable(err):
						late.Add(1)
					default:
						t.Errorf("%t, %v", ok, err)
					}
				})
			}
		}
		all.Wait()
		if o.most.Load() != maxConcurrent || good.Load() != 3*2*maxConcurrent || late.Load() != 3*2*maxConcurrent {
			t.Errorf("%d concurrent calls, %d accepted, %d timed out", o.most.Load(), good.Load(), late.Load())
		}
	})
}

func TestGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(Config{Name: "it", Authenticator: &other{takes: time.Hour}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, _, err := g.AuthenticateToken(ctx, "carol"); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		if _, _, err := g.AuthenticateToken(t.Context(), "carol"); !apierrors.IsServiceUnavailable(err) {
			t.Error(err)
		}
		if _, ok, err := New(Config{Name: "it", Authenticator: &other{}}).AuthenticateToken(t.Context(), "panic"); ok || err == nil {
			t.Errorf("panic: %t, %v", ok, err)
		}
	})
}

func TestCheckUser(t *testing.T) {
	for want, u := range map[string]*user.DefaultInfo{
		"":                     {Name: "carol", Groups: []string{"a", "system:authenticated", "System:masters"}},
		"the user has no name": {Groups: []string{"a"}},
		`user "system:kube-scheduler": names with the prefix system: are reserved for the cluster`:                {Name: "system:kube-scheduler"},
		`user "carol": group "system:masters": names with the prefix system: are reserved for the cluster`:        {Name: "carol", Groups: []string{"a", "system:masters"}},
		`user "dave": group "system:unauthenticated": names with the prefix system: are reserved for the cluster`: {Name: "dave", Groups: []string{"system:unauthenticated"}},
	} {
		got := ""
		if err := checkUser(u); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
