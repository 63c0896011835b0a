package pluginwatcher

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

const (
	// maxSocketPath is the kernel's limit for the path of a socket, in bytes.
	maxSocketPath = 107
	// idleTimeout is how long a connection without calls stays open. It is opened again when needed.
	idleTimeout = 10 * time.Second
)

// Dial returns a connection to a plugin's socket. It does not wait for the plugin. Messages from the
// plugin are limited to maxMessage bytes. options override the defaults.
func Dial(socket string, maxMessage int, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	defaults := []grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy(),
		grpc.WithAuthority("localhost"), grpc.WithIdleTimeout(idleTimeout), grpc.WithMaxHeaderListSize(uint32(maxMessage)),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dialSocket(ctx, socket) }),
	}
	conn, err := grpc.NewClient("passthrough:///"+socket, append(defaults, options...)...)
	if err != nil {
		return nil, fmt.Errorf("connect to plugin at %s: %w", socket, err)
	}
	return conn, nil
}

// dialSocket connects to a socket, whose path may exceed the kernel's limit.
func dialSocket(ctx context.Context, path string) (net.Conn, error) {
	if len(path) > maxSocketPath {
		dir, err := openDir(path)
		if err != nil {
			return nil, err
		}
		defer unix.Close(dir)
		path = fmt.Sprintf("/proc/self/fd/%d/%s", dir, filepath.Base(path))
	}
	return (&net.Dialer{}).DialContext(ctx, "unix", path)
}

// maxError limits the length of an error message from a plugin, in bytes, because it is copied into
// events and logs.
const maxError = 1000

// ShortError returns an error that contains data from a plugin, such as that of a call, with a message of limited
// length.
func ShortError(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok && len(err.Error()) <= maxError {
		return err
	}
	text := strings.ToValidUTF8(s.Message(), "?")
	if len(text) > maxError {
		text = strings.ToValidUTF8(text[:maxError], "") + "..."
	}
	if !ok {
		return errors.New(text)
	}
	return status.Error(s.Code(), text)
}
