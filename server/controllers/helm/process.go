package helm

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"

	"skiff/internal/protocol/helmchart"
)

// Process runs Helm as a child process. The child gets no credentials, but one connection to the API, on which
// it is an administrator. Its writes are therefore fenced like those of the leader's controllers.
type Process struct {
	// Kubectl unpacks the embedded executable, and returns its path.
	Kubectl func() (string, error)
	// API is the API server. Static serves the paths below /static/ instead.
	API, Static http.Handler
	// BoxMemory is the memory of this box, in bytes.
	BoxMemory int64

	unpacking sync.Mutex
}

// maxRequests limits the parallel requests of a child. Helm sends all objects of a kind at once.
const maxRequests = 100

// memory returns the limit for a child, in bytes.
func (p *Process) memory() int64 { return min(max(p.BoxMemory/4, 128<<20), 1<<30) }

// Parallel implements Helm. All children together get half of the box's memory.
func (p *Process) Parallel() int { return int(min(max(p.BoxMemory/2/p.memory(), 1), 4)) }

// Run implements Helm.
func (p *Process) Run(ctx context.Context, chart *helmchart.Chart, r helmchart.Request) (helmchart.Result, error) {
	p.unpacking.Lock()
	kubectl, err := p.Kubectl()
	p.unpacking.Unlock()
	if err != nil {
		return helmchart.Result{}, err
	}
	own, childs, err := socketPair()
	if err != nil {
		return helmchart.Result{}, err
	}
	defer childs.Close()
	as := &user.DefaultInfo{Name: "system:skiff:helm:" + chart.Namespace + ":" + chart.Name, Groups: []string{user.SystemPrivilegedGroup, user.AllAuthenticated}}
	server := &http.Server{
		Handler: http.HandlerFunc(p.serve), BaseContext: func(net.Listener) context.Context { return request.WithUser(ctx, as) },
		Protocols: &http.Protocols{}, HTTP2: &http.HTTP2Config{MaxConcurrentStreams: maxRequests}, ErrorLog: log.New(io.Discard, "", 0),
	}
	server.Protocols.SetUnencryptedHTTP2(true)
	_ = server.Serve(&oneConnection{conn: own}) // returns at once, and the connection is served until it is closed
	defer server.Close()
	r.Memory = p.memory()
	return helmchart.Run(ctx, kubectl, r, childs)
}

func (p *Process) serve(w http.ResponseWriter, r *http.Request) {
	r.RemoteAddr = "127.0.0.1:0"
	if strings.HasPrefix(r.URL.Path, "/static/") {
		p.Static.ServeHTTP(w, r)
	} else {
		p.API.ServeHTTP(w, r)
	}
}

func socketPair() (net.Conn, *os.File, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	first, second := os.NewFile(uintptr(fds[0]), "api"), os.NewFile(uintptr(fds[1]), "api")
	defer first.Close()
	conn, err := net.FileConn(first)
	if err != nil {
		second.Close()
		return nil, nil, err
	}
	return conn, second, nil
}

// oneConnection is a listener that fails after its connection has been accepted.
type oneConnection struct {
	conn     net.Conn
	accepted bool
}

// Accept implements net.Listener.
func (l *oneConnection) Accept() (net.Conn, error) {
	if l.accepted {
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

// Addr implements net.Listener.
func (l *oneConnection) Addr() net.Addr { return l.conn.LocalAddr() }

// Close implements net.Listener.
func (*oneConnection) Close() error { return nil }
