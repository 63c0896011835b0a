package initiator

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"syscall"
	"time"

	"skiff/internal/chans"
)

const (
	// loginTimeout limits a login at one portal.
	loginTimeout = 15 * time.Second
	// logoutTimeout limits how long a target may take to end a session.
	logoutTimeout = 5 * time.Second
	// The delays between attempts to restore a connection.
	minRetry, maxRetry = time.Second, 30 * time.Second
	// maxMoves limits how often targets may redirect a login.
	maxMoves = 3
)

// session is a session in the kernel, with one connection. Its methods are not called concurrently.
type session struct {
	target Target
	id     uint32
	kernel *kernel
	events *events
	log    *slog.Logger
	// bound is true once the kernel has had a connection.
	bound bool
	// stop ends the goroutine that restores lost connections.
	stop func()
}

// watch restores the connection whenever it is lost, until unwatch.
func (s *session) watch() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	s.stop = func() {
		cancel()
		<-done
	}
	go func() {
		defer close(done)
		for {
			select {
			case <-ctx.Done():
				return
			case <-s.events.failed:
				s.restore(ctx)
			}
		}
	}()
}

func (s *session) unwatch() {
	if s.stop != nil {
		s.stop()
		s.stop = nil
	}
}

// restore logs in again until that succeeds. Meanwhile, the kernel holds back the commands for the disks. They
// fail after two minutes.
func (s *session) restore(ctx context.Context) {
	log := s.log.With("target", s.target.Name)
	log.Warn("lost the connection to an iSCSI target, logging in again")
	last := ""
	for delay := minRetry; ; delay = min(2*delay, maxRetry) {
		err := s.connect(ctx)
		if err == nil {
			log.Info("the connection to the iSCSI target is restored")
			return
		}
		if ctx.Err() == nil && err.Error() != last {
			last = err.Error()
			log.Warn("cannot log in to the iSCSI target, retrying", "err", err)
		}
		if !chans.Sleep(ctx, delay) {
			return
		}
	}
}

// connect logs in at the first portal that works.
func (s *session) connect(ctx context.Context) error {
	var errs []error
	for _, portal := range s.target.Portals {
		err := s.connectTo(ctx, portal)
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("iSCSI portal %s: %w", portal, err))
	}
	return errors.Join(errs...)
}

// connectTo logs in at a portal, and where it redirects to.
func (s *session) connectTo(ctx context.Context, portal string) error {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	address := portal
	for range maxMoves {
		result, err := s.login(ctx, address)
		if moved, ok := errors.AsType[*movedError](err); ok {
			address = moved.address
			continue
		}
		if err != nil {
			return err
		}
		for _, v := range parameters(&s.target, portal, result) {
			if err := s.kernel.set(s.id, v.param, v.value); err != nil {
				return err
			}
		}
		return s.kernel.start(s.id)
	}
	return errors.New("the target redirects too often")
}

// login connects to the address and logs in.
func (s *session) login(ctx context.Context, address string) (*settings, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	defer conn.Close() // the kernel keeps its own reference
	if err := s.bind(conn.(*net.TCPConn)); err != nil {
		return nil, err
	}
	l := &login{target: &s.target, isid: isid(s.target.ID), exchange: s.exchangeLogin}
	if err := l.run(ctx); err != nil {
		return nil, err
	}
	return &l.settings, nil
}

// exchangeLogin sends a PDU of a login, and waits for the answer. The kernel has one task for all these PDUs. It
// passes on an answer before it frees the task, and refuses the next PDU until then.
func (s *session) exchangeLogin(ctx context.Context, header, data []byte) ([]byte, error) {
	for delay := time.Millisecond; ; delay *= 2 {
		answer, err := s.kernel.exchange(ctx, s.id, s.events, header, data)
		if !errors.Is(err, syscall.EPERM) {
			return answer, err
		}
		if !chans.Sleep(ctx, delay) {
			return nil, err
		}
	}
}

// bind replaces the connection of the session.
func (s *session) bind(conn syscall.Conn) error {
	if s.bound {
		if err := s.kernel.stop(s.id); err != nil {
			return err
		}
	}
	s.bound = true
	// What the kernel has reported until now was about earlier connections.
	for empty := false; !empty; {
		select {
		case <-s.events.failed:
		case <-s.events.pdus:
		default:
			empty = true
		}
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var bindErr error
	err = raw.Control(func(fd uintptr) { bindErr = s.kernel.bind(s.id, fd) })
	return errors.Join(err, bindErr)
}

// logout tells the target that the session ends. If it does not answer, it notices that itself.
func (s *session) logout(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, logoutTimeout)
	defer cancel()
	const request, closeSession = 0x46, 0x80 // RFC 7143, 11.14
	header := make([]byte, headerLength)
	header[0], header[1] = request, closeSession
	_, _ = s.kernel.exchange(ctx, s.id, s.events, header, nil)
}

// isid returns the identifier of a session at the target. It is the same for each login, also after a restart
// of the node, so that the target replaces the old session (RFC 7143, 6.3.5).
func isid(id string) [6]byte {
	sum := sha256.Sum256([]byte(id))
	const random = 0x80 // the format of the identifier
	return [6]byte{random, sum[0], sum[1], sum[2], sum[3], sum[4]}
}
