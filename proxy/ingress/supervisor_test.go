package ingress

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	ossignal "os/signal"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/client-go/tools/cache"
	cachetesting "k8s.io/client-go/tools/cache/testing"

	"skiff/internal/files/atomicfile"
	"skiff/internal/host/confine"
	"skiff/internal/protocol/ingressconfig"
	"skiff/test/freeport"
)

func TestMain(m *testing.M) {
	if os.Args[0] != ProcessName {
		os.Exit(m.Run())
	}
	drop := dropPrivileges
	if _, _, errno := syscall.AllThreadsSyscall(syscall.SYS_GETPID, 0, 0, 0); errno != 0 || os.Geteuid() != 0 { // the race detector needs cgo
		drop = func(string, confine.User, bool) error { return nil }
	}
	ctx, stop := ossignal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := runChild(ctx, os.Args, drop); err != nil {
		panic(err)
	}
}

// node runs supervisors, one after the other, with real processes.
type node struct {
	*fixture
	cfg     Config
	secrets *cachetesting.FakeControllerSource
	port    uint16
	health  *health
	// pid is the last process that was limited.
	pid, oomKills atomic.Int64

	mu sync.Mutex
	// told has the events, and the reports of unavailable ports.
	told strings.Builder
}

func (n *node) Apply(pid int, _ uint32, _ int64) error { n.pid.Store(int64(pid)); return nil }
func (n *node) Restore(uint32) bool                    { return false }
func (n *node) OOMKills() uint64                       { return uint64(n.oomKills.Load()) }
func (n *node) Remove() error                          { return nil }

func (n *node) tell(what ...any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	fmt.Fprintln(&n.told, what...)
}

func (n *node) awaitTold(text string) {
	n.Helper()
	n.await(text, func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return strings.Contains(n.told.String(), text)
	})
}

func (n *node) await(what string, holds func() bool) {
	n.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			n.Fatalf("waited in vain for: %s", what)
		}
	}
}

// newNode configures a route whose backend echoes requests, and connections that ask for an upgrade.
func newNode(t *testing.T) *node {
	t.Parallel()
	n := &node{fixture: &fixture{TB: t}, secrets: cachetesting.NewFakeControllerSource(), health: &health{}}
	t.Cleanup(n.secrets.Shutdown)
	n.port = freeport.Reserve(t)
	n.plain = fmt.Sprint("127.0.0.1:", n.port)
	backend := n.backend(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			echo(w, r)
		} else if conn, buffered, err := http.NewResponseController(w).Hijack(); err == nil {
			defer conn.Close()
			fmt.Fprint(conn, "HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n")
			_, _ = io.Copy(conn, buffered.Reader)
		}
	})
	dir, err := os.MkdirTemp("", "ingress") // the path of a socket has to be short
	n.must(err)
	n.cfg = Config{
		EndpointSlices: cache.NewSharedIndexInformer(nil, &discoveryv1.EndpointSlice{}, 0, cache.Indexers{}),
		Secrets: func() cache.SharedIndexInformer {
			return cache.NewSharedIndexInformer(n.secrets, &corev1.Secret{}, 0, cache.Indexers{})
		},
		ReportUnavailable: func(_ context.Context, ports []uint16) error { n.tell("unavailable:", len(ports)); return nil },
		Warn:              func(reason, message string) { n.tell(reason, message) },
		Dir:               dir, Limits: n, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	}
	t.Cleanup(func() { n.must(Stop(dir, n)) })
	n.must(n.cfg.EndpointSlices.GetStore().Add(slicesOf("web", backend)[0]))
	n.route("/")
	return n
}

func (n *node) route(path string) {
	config := ingressconfig.Config{Ports: []ingressconfig.Port{{Number: n.port}}, Routes: []ingressconfig.Route{{
		Source: ingressconfig.Source{Kind: "Ingress", Namespace: "shop", Name: "web"}, Bindings: []ingressconfig.Binding{{Port: n.port}},
		Matches: []ingressconfig.Match{{Path: ingressconfig.Condition{Type: ingressconfig.Prefix, Value: path}}}, Backends: []ingressconfig.Backend{{Service: "web", Weight: 1}},
	}}}
	n.secrets.Modify(&corev1.Secret{Name: "routes", Data: config.Encode()})
}

// start runs a supervisor until stop is called, and returns when its process serves.
func (n *node) start(patience time.Duration) (s *supervisor, stop func()) {
	n.Helper()
	n.health.set(false, false)
	s = newSupervisor(n.cfg, n.health)
	s.patience = patience
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.run(ctx) })
	stop = func() { cancel(); running.Wait() }
	n.Cleanup(stop)
	n.awaitUp(0)
	return s, stop
}

// awaitUp waits until a process other than old serves, and returns it.
func (n *node) awaitUp(old int) int {
	n.Helper()
	n.await("a process serves", func() bool {
		n.health.mu.Lock()
		defer n.health.mu.Unlock()
		return n.health.up && int(n.pid.Load()) != old
	})
	return int(n.pid.Load())
}

// stream opens an upgraded connection. check fails unless that still works.
func (n *node) stream() (conn net.Conn, check func()) {
	conn, responses := n.dial("GET / HTTP/1.1\nHost: h\nConnection: upgrade\nUpgrade: echo\n\n")
	n.expect(n.read(responses), "101")
	return conn, func() {
		n.Helper()
		fmt.Fprintln(conn, "ping")
		if line, err := responses.ReadString('\n'); line != "ping\n" {
			n.Fatalf("the stream has %q: %v", line, err)
		}
	}
}

// upload begins a request of HTTP/2. After its body is closed, check fails unless it has succeeded.
func (n *node) upload() (body io.Closer, check func()) {
	transport := &http.Transport{Protocols: &http.Protocols{}}
	transport.Protocols.SetUnencryptedHTTP2(true)
	reader, writer := io.Pipe()
	result := make(chan string, 1)
	go func() {
		resp, err := (&http.Client{Transport: transport}).Post("http://"+n.plain, "text/plain", reader)
		if err == nil {
			defer resp.Body.Close()
			_, err = io.Copy(io.Discard, resp.Body)
		}
		result <- fmt.Sprint(resp, " error: ", err)
	}()
	_, err := writer.Write(make([]byte, 2*receiveWindow)) // more than it can send before the proxy has accepted the connection
	n.must(err)
	return writer, func() { n.Helper(); n.expect(<-result, "200 OK", "error: <nil>") }
}

func TestAdoption(t *testing.T) {
	n := newNode(t)
	_, stop := n.start(patience)
	pid := n.awaitUp(0)
	_, check := n.stream()
	stop()
	check()
	n.expect(n.ask("GET h/"), "200 OK")

	n.route("/new")
	s, _ := n.start(patience)
	check()
	if now := n.awaitUp(0); now != pid {
		t.Errorf("the process %d has replaced %d", now, pid)
	}
	n.expect(n.ask("GET h/")+n.ask("GET h/new"), "404", "200 OK")
	n.await("the statistics of both runs", func() bool {
		answer := make(chan []*statsReply, 1)
		s.scrapes <- answer
		var ok, missing uint64
		for _, stats := range <-answer {
			ok, missing = ok+stats.Classes[2], missing+stats.Classes[4]
		}
		return ok == 2 && missing == 1
	})

	n.must(n.cfg.EndpointSlices.GetStore().Delete(n.cfg.EndpointSlices.GetStore().List()[0]))
	s.serviceChanged(serviceKey{name: "web"})
	n.await("the endpoint is gone", func() bool { return strings.HasPrefix(n.ask("GET h/new"), "503") })

	n.secrets.Delete(&corev1.Secret{Name: "routes"})
	n.await("nothing is left without a port", func() bool { _, err := os.Stat(n.cfg.Dir); return err != nil && startTime(pid) == 0 })
}

func TestReplacement(t *testing.T) {
	n := newNode(t)
	_, stop := n.start(patience)
	old := n.awaitUp(0)
	stream, check := n.stream()
	upload, checkUpload := n.upload()
	stop()
	paths, _ := filepath.Glob(filepath.Join(n.cfg.Dir, "*", recordFile))
	var r record
	n.must(atomicfile.ReadJSON(paths[0], &r))
	r.Build = "another"
	data, _ := json.Marshal(r)
	n.must(os.WriteFile(paths[0], data, 0o600))

	ctx, enough := context.WithCancel(t.Context())
	var client sync.WaitGroup
	defer client.Wait()
	defer enough()
	client.Go(func() {
		for c := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}); ctx.Err() == nil; {
			resp, err := c.Post("http://"+n.plain, "text/plain", strings.NewReader("not repeated"))
			if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
				t.Errorf("during the replacement: %v, %v", resp, err)
				return
			}
		}
	})
	n.start(patience)
	n.awaitUp(old)
	check()
	upload.Close()
	checkUpload()
	stream.Close()
	n.await("the old process exits after its connections", func() bool { _, err := os.Stat(paths[0]); return err != nil && startTime(old) == 0 })
}

// TestTrial checks that a version that is only being tried leaves no process to one that has none.
func TestTrial(t *testing.T) {
	n := newNode(t)
	n.cfg.OnTrial = true
	_, stop := n.start(patience)
	stop()
	n.await("the port is closed", func() bool {
		conn, err := net.Dial("tcp", n.plain)
		return err != nil || conn.Close() != nil
	})

	n.cfg.OnTrial = false
	_, stop = n.start(patience)
	_, check := n.stream()
	stop()
	n.cfg.OnTrial = true
	_, stop = n.start(patience)
	stop()
	check()
	if len(n.health.failures) > 0 {
		t.Errorf("it counts failures: %v", n.health.failures)
	}
}

// TestGroupOfPort checks that the fence applies to a listening socket that is turned into a connection, which only new kernels refuse.
func TestGroupOfPort(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change its group")
	}
	f := &fixture{TB: t}
	socket, err := openPort(t.Context(), 0, false)
	f.must(err)
	defer socket.Close()
	info, err := socket.Stat()
	f.must(err)
	if got, want := info.Sys().(*syscall.Stat_t).Gid, confine.NewUser().GID; got != want {
		t.Errorf("the group is %d, want %d", got, want)
	}
}

func TestCrashLoop(t *testing.T) {
	n := newNode(t)
	n.start(patience)
	pid := n.awaitUp(0)
	n.must(syscall.Kill(pid, syscall.SIGKILL))
	n.awaitTold("IngressProxyFailed The ingress proxy was terminated by a signal (killed)")
	pid = n.awaitUp(pid)
	n.expect(n.ask("GET h/"), "200 OK")

	n.oomKills.Add(1)
	n.must(syscall.Kill(pid, syscall.SIGKILL))
	n.awaitTold("was killed for lack of memory")
	n.awaitUp(pid)
	n.expect(n.ask("GET h/"), "200 OK")
}

// TestBackOff checks that the ports of a proxy that cannot start are closed, and known to be.
func TestBackOff(t *testing.T) {
	n := newNode(t)
	cfg := n.cfg
	cfg.Dir = "/dev/null/ingress"
	s := newSupervisor(cfg, n.health)
	s.outline = &outline{ports: map[uint16]bool{n.port: true}}
	for _, want := range []time.Duration{0, 1, 2, 4, 8, 16, 16} {
		s.notBefore = time.Time{}
		before := time.Now()
		s.reconcile(t.Context())
		if at := s.notBefore.Add(-want * time.Second); at.Before(before) || at.After(time.Now()) {
			t.Errorf("after %d failures, it waits for %s, want %d s", s.failures, time.Until(s.notBefore), want)
		}
	}
	s.reconcile(t.Context())
	n.awaitTold("unavailable: 1")
	n.awaitTold("cannot be started")
	if _, err := net.Dial("tcp", n.plain); err == nil || n.health.up || !n.health.needed || n.health.failures[failedToStart] != 7 {
		t.Errorf("connecting: %v; health: %+v", err, n.health)
	}
}

func TestHang(t *testing.T) {
	n := newNode(t)
	n.start(3 * time.Second)
	pid := n.awaitUp(0)
	n.must(syscall.Kill(pid, syscall.SIGSTOP))
	n.awaitTold("did not respond for 3s, and was killed")
	n.awaitUp(pid)
	n.await("it is gone", func() bool { return startTime(pid) == 0 })
}

// TestReusedPID checks that a record never leads to a signal for another process.
func TestReusedPID(t *testing.T) {
	n := newNode(t)
	r := currentRecord()
	r.PID, r.Started = os.Getpid(), startTime(os.Getpid())-1
	data, _ := json.Marshal(r)
	n.must(os.Mkdir(filepath.Join(n.cfg.Dir, "old"), 0o700))
	n.must(os.WriteFile(filepath.Join(n.cfg.Dir, "old", recordFile), data, 0o600))
	n.must(Stop(n.cfg.Dir, n))
	if _, err := os.Stat(n.cfg.Dir); err == nil {
		t.Error("the directory is left")
	}
}
