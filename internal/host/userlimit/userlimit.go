// Package userlimit keeps pods from using up what the kernel limits for each user. Most pods run as
// root, like this process, so these limits apply to all of them together: a pod that has created
// enough epoll watches keeps this process from accepting connections, and one that has created
// enough inotify instances keeps containerd from starting.
//
// The kernel counts the memory of these objects towards that of the pod, so the limits are not
// needed to protect the node. Ensure removes those that root has reached.
package userlimit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/chans"
)

// checkPeriod is how often Run checks the limits.
const checkPeriod = 10 * time.Second

// settings is the directory of the limits.
const settings = "/proc/sys/fs"

// resource is something that root can create only a limited number of.
type resource struct {
	// create creates one, and removes it.
	create func() error
	// limits are the names of the limits in settings, by the error that create returns when root has
	// reached them.
	limits map[unix.Errno]string
}

var resources = []resource{
	{createInotify, map[unix.Errno]string{unix.EMFILE: "inotify/max_user_instances", unix.ENOSPC: "inotify/max_user_watches"}},
	{createEpoll, map[unix.Errno]string{unix.ENOSPC: "epoll/max_user_watches"}},
}

// Run calls Ensure periodically until ctx is done.
func Run(ctx context.Context) error {
	warn := sync.OnceFunc(EnsureOrWarn)
	for {
		if Ensure() != nil {
			warn()
		}
		if !chans.Sleep(ctx, chans.UntilTick(checkPeriod)) {
			return ctx.Err()
		}
	}
}

// EnsureOrWarn calls Ensure, and logs its error.
func EnsureOrWarn() {
	if err := Ensure(); err != nil {
		slog.Warn("this process may not be able to watch files or connections", "err", err)
	}
}

// Ensure checks that this process can watch files and connections. If root has reached a limit, it
// removes the limit.
func Ensure() error {
	var errs []error
	for _, r := range resources {
		errs = append(errs, r.ensure(settings))
	}
	return errors.Join(errs...)
}

// unlimited is the value that removes a limit.
var unlimited = strconv.Itoa(math.MaxInt32)

// ensure removes the limits in dir that make create fail.
func (r resource) ensure(dir string) error {
	for {
		err := r.create()
		errno, _ := errors.AsType[unix.Errno](err)
		limit := r.limits[errno]
		if limit == "" {
			return err
		}
		file := filepath.Join(dir, limit)
		if value, readErr := os.ReadFile(file); readErr == nil && strings.TrimSpace(string(value)) == unlimited {
			return err // it has another cause, such as too many open files of this process
		}
		if failed := os.WriteFile(file, []byte(unlimited), 0o644); failed != nil {
			return fmt.Errorf("%w; cannot remove the limit: %w", err, failed)
		}
		slog.Warn("root had reached a limit of the kernel, probably because of a pod; removed the limit", "file", file)
	}
}

func createInotify() error {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC)
	if err != nil {
		return fmt.Errorf("create an inotify instance: %w", err)
	}
	if _, err := unix.InotifyAddWatch(fd, "/", unix.IN_DELETE_SELF); err != nil {
		unix.Close(fd)
		return fmt.Errorf("create an inotify watch: %w", err)
	}
	go unix.Close(fd) // the kernel takes up to 20 ms to remove a watch
	return nil
}

func createEpoll() error {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return fmt.Errorf("create an epoll instance: %w", err)
	}
	defer unix.Close(fd)
	event, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("create an eventfd: %w", err)
	}
	defer unix.Close(event)
	if err := unix.EpollCtl(fd, unix.EPOLL_CTL_ADD, event, &unix.EpollEvent{Events: unix.EPOLLIN}); err != nil {
		return fmt.Errorf("create an epoll watch: %w", err)
	}
	return nil
}
