// Package etcdtest runs an etcd for tests. The program is $ETCD_BINARY, or etcd in $PATH.
package etcdtest

import (
	"bytes"
	"cmp"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// Server is an etcd with one member on loopback.
type Server struct {
	// Address is where it listens for clients, host:port.
	Address string
	// Dir is its data directory.
	Dir string

	t      testing.TB
	args   []string
	cmd    *exec.Cmd
	exited chan struct{}
}

// Program returns the path of etcd. It skips the test if there is none.
func Program(t testing.TB) string {
	t.Helper()
	path, err := exec.LookPath(cmp.Or(os.Getenv("ETCD_BINARY"), "etcd"))
	if err != nil {
		t.Skipf("no etcd, set ETCD_BINARY to what scripts/etcd prints: %v", err)
	}
	return path
}

// Start starts an etcd that runs until the test ends. scheme is http or https.
func Start(t testing.TB, scheme string, flags ...string) *Server {
	t.Helper()
	s := &Server{Address: freeAddress(t), Dir: filepath.Join(t.TempDir(), "etcd"), t: t}
	clients, peers := scheme+"://"+s.Address, "http://"+freeAddress(t)
	s.args = append([]string{
		"--data-dir", s.Dir, "--listen-client-urls", clients, "--advertise-client-urls", clients,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default=" + peers,
	}, flags...)
	t.Cleanup(s.Kill)
	s.Restart()
	return s
}

func freeAddress(t testing.TB) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// Restart starts the server after Kill, and returns when it listens.
func (s *Server) Restart() {
	s.t.Helper()
	var log bytes.Buffer
	cmd, exited := exec.Command(Program(s.t), s.args...), make(chan struct{})
	cmd.Stderr, cmd.SysProcAttr = &log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.cmd, s.exited = cmd, exited
	go func() { _ = cmd.Wait(); close(exited) }()
	for {
		if conn, err := net.Dial("tcp", s.Address); err == nil {
			conn.Close()
			return
		}
		select {
		case <-exited:
			s.t.Fatalf("etcd has exited:\n%s", &log)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// Kill ends the server without warning.
func (s *Server) Kill() {
	if s.cmd != nil {
		_ = s.cmd.Process.Kill() // it may have exited
		<-s.exited
	}
}
