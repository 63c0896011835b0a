package pluginwatcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	registerapi "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

// fakePlugin is a plugin's registration service. It sends the statuses that it gets.
type fakePlugin struct {
	registerapi.UnimplementedRegistrationServer
	info     *registerapi.PluginInfo
	statuses chan string
	stop     func()
}

func (p *fakePlugin) GetInfo(context.Context, *registerapi.InfoRequest) (*registerapi.PluginInfo, error) {
	return p.info, nil
}

func (p *fakePlugin) NotifyRegistrationStatus(_ context.Context, s *registerapi.RegistrationStatus) (*registerapi.RegistrationStatusResponse, error) {
	p.statuses <- fmt.Sprint(s.PluginRegistered, " ", s.Error)
	return &registerapi.RegistrationStatusResponse{}, nil
}

func startPlugin(t *testing.T, socket string, info *registerapi.PluginInfo) *fakePlugin {
	t.Helper()
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	p := &fakePlugin{info: info, statuses: make(chan string, 100), stop: server.Stop}
	registerapi.RegisterRegistrationServer(server, p)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return p
}

// recorder is a Handler that sends its calls.
type recorder struct {
	calls chan string
	fails atomic.Int32
}

func (r *recorder) Register(_ context.Context, p Plugin) error {
	if r.fails.Add(-1) >= 0 {
		return errors.New("not now")
	}
	r.calls <- fmt.Sprintf("+%s %s %v", p.Name, filepath.Base(p.Endpoint), p.Versions)
	return nil
}

func (r *recorder) Deregister(_ context.Context, p Plugin) { r.calls <- "-" + p.Name }

func expect(t *testing.T, what string, c <-chan string, want string) {
	t.Helper()
	if got := <-c; !strings.HasPrefix(got, want) || want == "" && got != "" {
		t.Fatalf("%s: %q, want %q", what, got, want)
	}
}

func start(t *testing.T) (string, *recorder) {
	t.Helper()
	dir, h := t.TempDir(), &recorder{calls: make(chan string, 100)}
	w := &Watcher{Dir: dir, Handlers: map[string]Handler{registerapi.CSIPlugin: h, registerapi.DRAPlugin: h}, Log: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- w.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("Run: %v", err)
		}
	})
	return dir, h
}

func csi(name string) *registerapi.PluginInfo {
	return &registerapi.PluginInfo{Type: registerapi.CSIPlugin, Name: name, SupportedVersions: []string{"1.0.0"}}
}

func TestRegistersWhatComesAndGoes(t *testing.T) {
	dir, h := start(t)
	h.fails.Store(1)
	if err := os.WriteFile(filepath.Join(dir, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	p := startPlugin(t, filepath.Join(dir, "a.sock"), csi("a"))
	expect(t, "status after a failure", p.statuses, "false plugin registration failed with err: not now")
	expect(t, "handler", h.calls, "+a a.sock [1.0.0]")
	expect(t, "status", p.statuses, "true")
	p.stop() // removes the socket
	expect(t, "handler after the end", h.calls, "-a")
	p = startPlugin(t, filepath.Join(dir, "a.sock"), csi("a"))
	expect(t, "handler after a restart", h.calls, "+a")
	expect(t, "status after a restart", p.statuses, "true")
}

func TestReplacedSocketIsRegisteredAgain(t *testing.T) {
	dir, h := start(t)
	path := filepath.Join(dir, "a.sock")
	startPlugin(t, path, csi("a"))
	expect(t, "handler", h.calls, "+a")
	next := filepath.Join(dir, ".next")
	startPlugin(t, next, csi("a"))
	if err := os.Rename(next, path); err != nil {
		t.Fatal(err)
	}
	expect(t, "handler", h.calls, "-a")
	expect(t, "handler", h.calls, "+a")
}

// TestUpgrade starts a plugin's new version at another socket before the old one stops.
func TestUpgrade(t *testing.T) {
	dir, h := start(t)
	old := startPlugin(t, filepath.Join(dir, "v1.sock"), csi("a"))
	expect(t, "old", h.calls, "+a v1.sock")
	expect(t, "old", old.statuses, "true")
	p := startPlugin(t, filepath.Join(dir, "v2.sock"), csi("a"))
	expect(t, "new", h.calls, "+a v2.sock")
	expect(t, "new", p.statuses, "true")
	old.stop()
	startPlugin(t, filepath.Join(dir, "b.sock"), csi("b"))
	expect(t, "the next call", h.calls, "+b")
}

// TestInstancesOfDRAPlugin stops the old and the new version of a plugin that has one for each endpoint.
func TestInstancesOfDRAPlugin(t *testing.T) {
	dir, h := start(t)
	var plugins []*fakePlugin
	for _, socket := range []string{"v1.sock", "v2.sock"} {
		p := startPlugin(t, filepath.Join(dir, socket), &registerapi.PluginInfo{Type: registerapi.DRAPlugin, Name: "a"})
		expect(t, socket, h.calls, "+a "+socket)
		expect(t, socket, p.statuses, "true")
		plugins = append(plugins, p)
	}
	for _, p := range plugins {
		p.stop()
		expect(t, "handler after the end", h.calls, "-a")
	}
}

func TestUnknownType(t *testing.T) {
	dir, _ := start(t)
	p := startPlugin(t, filepath.Join(dir, "a.sock"), &registerapi.PluginInfo{Type: "Toaster", Name: "a"})
	expect(t, "status", p.statuses, "false no handler registered for plugin type: Toaster")
}

// TestLongPath connects to a socket whose path exceeds the kernel's limit.
func TestLongPath(t *testing.T) {
	short, long := t.TempDir(), filepath.Join(t.TempDir(), strings.Repeat("d", 120))
	p := startPlugin(t, filepath.Join(short, "s"), csi("a"))
	if err := os.Symlink(short, long); err != nil {
		t.Fatal(err)
	}
	conn, err := Dial(filepath.Join(long, "s"), maxMessage)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if info, err := registerapi.NewRegistrationClient(conn).GetInfo(t.Context(), &registerapi.InfoRequest{}); err != nil || info.Name != p.info.Name {
		t.Errorf("information: %v, %v", info, err)
	}
}

// TestServe serves at a path that exceeds the kernel's limit, replaces the socket of an earlier process, and
// removes its own at the end.
func TestServe(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("d", 120))
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	socket := filepath.Join(dir, "s")
	if err := os.WriteFile(socket, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended, serving := make(chan error, 1), make(chan struct{})
	go func() {
		ended <- Serve(ctx, socket, func(s *grpc.Server) {
			registerapi.RegisterRegistrationServer(s, &fakePlugin{info: csi("a")})
			close(serving)
		})
	}()
	<-serving
	conn, err := Dial(socket, maxMessage)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := registerapi.NewRegistrationClient(conn).GetInfo(t.Context(), &registerapi.InfoRequest{}); err != nil {
		t.Error(err)
	}
	if info, err := os.Stat(socket); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket: %v, %v", info, err)
	}
	var last net.Conn
	for range maxConns {
		if last, err = dialSocket(t.Context(), socket); err != nil {
			t.Fatal(err)
		}
		defer last.Close()
	}
	last.SetReadDeadline(time.Now().Add(time.Minute))
	// A connection that is served gets HTTP/2's settings, also if it is closed later for its silence.
	if data, err := io.ReadAll(last); len(data) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the number of connections is not limited")
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(socket); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the socket after the end: %v", err)
	}
}

// TestShortError shortens a plugin's message, because it is copied into events.
func TestShortError(t *testing.T) {
	err := ShortError(status.Error(codes.Internal, strings.Repeat("\xff€", 1<<20)))
	if len(err.Error()) > maxError+100 || !utf8.ValidString(err.Error()) || status.Code(err) != codes.Internal {
		t.Errorf("error has %d bytes, code %v", len(err.Error()), status.Code(err))
	}
	if err := ShortError(errors.New(strings.Repeat("x", 1<<20))); len(err.Error()) > maxError+100 {
		t.Errorf("error that is not from a call has %d bytes", len(err.Error()))
	}
}
