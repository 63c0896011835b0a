package userlimit

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestEnsure(t *testing.T) {
	const instances, watches = "instances", "watches"
	limits := map[unix.Errno]string{unix.EMFILE: instances, unix.ENOSPC: watches}
	for _, tt := range []struct {
		name string
		// reached are the errors of the limits that root has reached.
		reached []unix.Errno
		// always is an error that has another cause.
		always error
		raised []string
	}{
		{name: "no limit reached"},
		{name: "one", reached: []unix.Errno{unix.EMFILE}, raised: []string{instances}},
		{name: "both", reached: []unix.Errno{unix.EMFILE, unix.ENOSPC}, raised: []string{instances, watches}},
		{name: "too many open files of the process", always: unix.EMFILE, raised: []string{instances}},
		{name: "another error", always: unix.ENOSYS},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			raised := func(limit string) bool {
				value, err := os.ReadFile(filepath.Join(dir, limit))
				return err == nil && string(value) == "2147483647"
			}
			r := resource{limits: limits, create: func() error {
				for _, err := range tt.reached {
					if !raised(limits[err]) {
						return err
					}
				}
				return tt.always
			}}
			if err := r.ensure(dir); !errors.Is(err, tt.always) {
				t.Errorf("got %v, want %v", err, tt.always)
			}
			entries, err := os.ReadDir(dir)
			if err != nil || len(entries) != len(tt.raised) {
				t.Errorf("%v, %v; want %v", entries, err, tt.raised)
			}
			for _, limit := range tt.raised {
				if !raised(limit) {
					t.Errorf("%s was not raised", limit)
				}
			}
		})
	}
}

// TestResources checks that the kernel accepts the calls, and has the limits.
func TestResources(t *testing.T) {
	for _, r := range resources {
		if err := r.create(); err != nil {
			t.Error(err)
		}
		for _, limit := range r.limits {
			if _, err := os.Stat(filepath.Join(settings, limit)); err != nil {
				t.Error(err)
			}
		}
	}
}

// failing is a listener whose Accept returns these errors, one after the other.
type failing struct {
	net.Listener
	errs []error
}

func (f *failing) Accept() (net.Conn, error) {
	err := f.errs[0]
	f.errs = f.errs[1:]
	return nil, err
}

func (f *failing) Addr() net.Addr { return &net.TCPAddr{} }

// TestAccept checks that only a listener that was closed ends a server.
func TestAccept(t *testing.T) {
	other := errors.New("another error")
	for _, end := range []error{nil, net.ErrClosed, other} {
		l := &failing{errs: []error{
			&net.OpError{Op: "accept", Err: os.NewSyscallError("epoll_ctl", syscall.ENOSPC)},
			&net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", syscall.ENOMEM)},
			end,
		}}
		if _, err := Listen(l).Accept(); !errors.Is(err, end) || len(l.errs) > 0 {
			t.Errorf("got %v with %d errors left, want %v", err, len(l.errs), end)
		}
	}
}
