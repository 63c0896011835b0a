package netpol

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/protocol/networkpolicy"
	"skiff/proxy/netpol/classifier"
)

// box is a node with its server, its disk and its kernel, which outlive an Enforcer.
type box struct {
	*testing.T
	*Enforcer
	halt func()

	mu sync.Mutex
	// objects are the server's. It always sends all of them.
	objects map[string]json.RawMessage
	changed chan struct{}
	down    bool
	disk    map[string]json.RawMessage

	// history has the isolated addresses after each change of the kernel's rules.
	history  []string
	broken   bool
	flushed  bool
	notified func()
}

func newBox(t *testing.T) *box {
	b := &box{T: t, objects: map[string]json.RawMessage{}, changed: make(chan struct{})}
	t.Cleanup(func() { b.halt() })
	return b
}

func (b *box) start(existing ...Sandbox) {
	client, err := kubernetes.NewForConfig(&rest.Config{Host: "http://api.test", Transport: b, QPS: -1})
	if err != nil {
		b.Fatal(err)
	}
	b.Enforcer = New(Config{
		NodeName: "box", Client: client.CoreV1().RESTClient(), Pods: corelisters.NewPodLister(cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)),
		Saved: b, Dataplane: b, Logger: slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	running.Go(func() { b.Enforcer.Run(ctx, func(context.Context) ([]Sandbox, error) { return existing, nil }) })
	b.halt = func() { cancel(); running.Wait() }
	synctest.Wait()
}

// do changes the box, and wakes the server's requests.
func (b *box) do(change func()) {
	b.mu.Lock()
	change()
	close(b.changed)
	b.changed = make(chan struct{})
	b.mu.Unlock()
	synctest.Wait()
}

func (b *box) set(key string, o networkpolicy.Object) {
	b.do(func() { b.objects[key], _ = json.Marshal(o) })
}

func (b *box) RoundTrip(r *http.Request) (*http.Response, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.down {
		return nil, errors.New("no route to host")
	}
	changed, body := b.changed, &lazyBody{}
	body.open = func() io.Reader {
		if r.URL.Query().Get("wait") == "true" {
			select {
			case <-changed:
			case <-r.Context().Done():
			}
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		data, _ := json.Marshal(networkpolicy.Update{Full: true, Objects: b.objects})
		if b.down || r.Context().Err() != nil {
			data = nil
		}
		return bytes.NewReader(data)
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(body)}, nil
}

type lazyBody struct {
	open func() io.Reader
	io.Reader
}

func (l *lazyBody) Read(p []byte) (int, error) {
	if l.Reader == nil {
		l.Reader = l.open()
	}
	return l.Reader.Read(p)
}

func (b *box) SavePolicyObjects(objects map[string]json.RawMessage, _, _ bool) {
	b.disk = maps.Clone(objects)
}
func (b *box) LoadPolicyObjects() (map[string]json.RawMessage, bool) { return b.disk, b.disk != nil }

func (b *box) Apply(rules classifier.Ruleset) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.broken {
		return errors.New("no nftables")
	}
	var isolated []string
	for ip := range rules[networkpolicy.Ingress] {
		isolated = append(isolated, ip.String())
	}
	slices.Sort(isolated)
	b.history, b.flushed = slices.Compact(append(b.history, strings.Join(isolated, " "))), false
	return nil
}

func (b *box) Monitor(ctx context.Context, changed func()) error {
	b.notified = changed
	<-ctx.Done()
	return nil
}

func (b *box) Remove() error                                  { return b.Apply(classifier.Ruleset{}) }
func (b *box) Intact() bool                                   { return !b.flushed }
func (*box) Counters() (map[classifier.Verdict]uint64, error) { return nil, nil }
func (*box) Close()                                           {}

// expect checks the history since the last call, beginning with the state at that time.
func (b *box) expect(history ...string) {
	b.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Equal(b.history, history) {
		b.Fatalf("the isolated addresses were %q, want %q", b.history, history)
	}
	b.history = b.history[max(0, len(b.history)-1):]
}

func (b *box) protect(s Sandbox) {
	b.Helper()
	if err := b.Protect(b.Context(), s); err != nil {
		b.Fatal(err)
	}
}

var (
	secret  = map[string]string{"app": "secret"}
	isolate = networkpolicy.Object{Policy: &networkpolicy.Policy{
		Namespace: "shop", Name: "isolate", Tier: networkpolicy.NetworkPolicyTier, Isolates: [2]bool{true},
		Subject: networkpolicy.PodSelector{Namespace: "shop", Pods: metav1.LabelSelector{MatchLabels: secret}},
	}}
)

func sandboxAt(name, ip string, labels map[string]string) Sandbox {
	return Sandbox{ID: name, Namespace: "shop", Name: name, UID: "uid", Labels: labels, IPs: []netip.Addr{netip.MustParseAddr(ip)}}
}

func TestLifeOfAPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t)
		b.start()
		b.set("policy", isolate)
		b.protect(sandboxAt("a", "10.42.0.5", secret))
		b.expect("", "10.42.0.5") // before the API knows the address

		pod := func(labels map[string]string) networkpolicy.Object {
			return networkpolicy.Object{Pod: &networkpolicy.Pod{Namespace: "shop", Name: "a", UID: "uid", Node: "box", Labels: labels}}
		}
		b.set("pod", pod(nil))
		b.set("pod", pod(secret))
		b.expect("10.42.0.5", "", "10.42.0.5")

		b.do(func() { delete(b.objects, "pod") }) // with force, so it still runs
		b.expect("10.42.0.5")
		b.protect(sandboxAt("b", "10.42.0.5", nil)) // before a is released
		b.protect(sandboxAt("c", "10.42.0.6", secret))
		b.Release("a")
		b.Release("c")
		b.expect("10.42.0.5", "", "10.42.0.6", "")
	})
}

func TestRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, a := newBox(t), sandboxAt("a", "10.42.0.5", secret)
		b.set("policy", isolate)
		b.start(a)
		for _, down := range []bool{false, true} {
			b.halt()
			b.down = down
			b.start(a)
			b.protect(a)
			b.expect("10.42.0.5")
		}

		// Without a server and a copy, the old rules stay, and pods wait.
		b.halt()
		b.disk = nil
		b.start(a)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := b.Protect(ctx, sandboxAt("b", "10.42.0.6", nil)); err == nil {
			t.Error("a pod starts although the policies are unknown")
		}
		b.expect("10.42.0.5")
	})
}

// TestAfterOutage checks that a pod gets a policy that was created while the node could not reach the server.
func TestAfterOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t)
		b.start()
		b.do(func() { b.down = true })
		time.Sleep(time.Hour)
		b.set("policy", isolate)
		b.do(func() { b.down = false })
		b.protect(sandboxAt("a", "10.42.0.5", secret))
		b.expect("", "10.42.0.5")
	})
}

func TestKernelFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, a := newBox(t), sandboxAt("a", "10.42.0.5", secret)
		b.start()
		b.do(func() { b.broken = true })
		b.set("policy", isolate)
		b.protect(sandboxAt("open", "10.42.0.6", nil))
		if err := b.Protect(t.Context(), a); err == nil {
			t.Error("a pod starts without its policies")
		}
		b.do(func() { b.broken = false })
		time.Sleep(2 * retryAfter)
		b.protect(a)
		b.expect("", "10.42.0.5")

		b.do(func() { b.flushed = true })
		if b.notified(); b.flushed {
			t.Error("the rules were not restored")
		}
	})
}
