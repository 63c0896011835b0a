package pluginwatcher

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"

	"skiff/internal/files/atomicfile"
	"skiff/internal/network/connlimit"
)

const (
	// maxRequest limits the requests that Serve accepts, in bytes.
	maxRequest = 64 << 10
	// maxCalls limits the concurrent calls of each connection, and maxConns the connections: they are open files of
	// the whole process, and pods can open them.
	maxCalls, maxConns = 10, 100
	// handshakeTimeout limits how long a client that sends nothing delays the stop of the server.
	handshakeTimeout = 5 * time.Second
)

// Serve serves the services that register adds until ctx is canceled. Only root can open the socket, which
// replaces one that an earlier process has left.
func Serve(ctx context.Context, socket string, register func(*grpc.Server)) error {
	l, err := listenSocket(ctx, socket)
	if err != nil {
		return err
	}
	s := grpc.NewServer(grpc.MaxRecvMsgSize(maxRequest), grpc.MaxConcurrentStreams(maxCalls), grpc.ConnectionTimeout(handshakeTimeout))
	register(s)
	stop := context.AfterFunc(ctx, s.Stop)
	defer stop()
	if err = s.Serve(connlimit.Listen(l, maxConns)); errors.Is(err, grpc.ErrServerStopped) {
		err = nil
	}
	if removeErr := os.Remove(socket); err == nil && !errors.Is(removeErr, fs.ErrNotExist) {
		err = removeErr
	}
	return err
}

// listenSocket creates a socket, whose path may exceed the kernel's limit.
func listenSocket(ctx context.Context, socket string) (net.Listener, error) {
	if err := atomicfile.Remove(socket); err != nil {
		return nil, fmt.Errorf("replace socket: %w", err)
	}
	path := socket
	if len(path) > maxSocketPath {
		dir, err := openDir(socket)
		if err != nil {
			return nil, err
		}
		defer unix.Close(dir)
		path = fmt.Sprintf("/proc/self/fd/%d/%s", dir, filepath.Base(socket))
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "unix", path)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", socket, err)
	}
	if u, ok := l.(*net.UnixListener); ok {
		u.SetUnlinkOnClose(false) // path may no longer be valid then
	}
	if err := os.Chmod(socket, 0o600); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// openDir opens the directory of a socket.
func openDir(socket string) (int, error) {
	dir, err := unix.Open(filepath.Dir(socket), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("open the directory of socket %s: %w", socket, err)
	}
	return dir, nil
}
