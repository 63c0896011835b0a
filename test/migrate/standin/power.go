package standin

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// PowerOff ends everything at once. Only what was synced to the disk stays.
func (b *Box) PowerOff() {
	b.t.Helper()
	b.container.PowerOff()
	b.Host.PowerCut()
}

// PowerOn boots the box, and does not wait for its services.
func (b *Box) PowerOn() {
	b.t.Helper()
	b.container.PowerOn()
}

// PowerCut is PowerOff and PowerOn.
func (b *Box) PowerCut() {
	b.t.Helper()
	b.PowerOff()
	b.PowerOn()
}

// Hold starts a shell script, and stops the first process that opens dir or a file in it at a moment
// for which when returns true. The process waits in open(2), so the program under test needs no hook.
// Hold then calls do, which may cut the power, and lets the process go on. It returns false if the
// script has ended before.
func (b *Box) Hold(script, dir string, when func(name string) bool, do func()) bool {
	b.t.Helper()
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_CONTENT|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK, unix.O_RDONLY|unix.O_CLOEXEC)
	if err != nil {
		b.t.Fatalf("fanotify: %v", err)
	}
	events := os.NewFile(uintptr(fd), "fanotify")
	defer events.Close() // allows all that wait
	if err := unix.FanotifyMark(fd, unix.FAN_MARK_ADD, unix.FAN_OPEN_PERM|unix.FAN_ONDIR|unix.FAN_EVENT_ON_CHILD, unix.AT_FDCWD, b.Path(dir)); err != nil {
		b.t.Fatalf("watch %s: %v", dir, err)
	}
	held := make(chan struct{})
	go holdOne(events, when, held)

	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		out, err := b.Command(ctx, "sh", "-ec", script).CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%s: %w\n%s", script, err, out)
		}
		ended <- err
	}()
	select {
	case <-held:
		do()
		events.Close()
		<-ended
		return true
	case err := <-ended:
		if err != nil {
			b.t.Fatal(err)
		}
		return false
	}
}

// holdOne allows all that fanotify asks about, except for the first file for which when returns true.
func holdOne(events *os.File, when func(name string) bool, held chan<- struct{}) {
	var deciding sync.Mutex
	found := false
	for {
		var e unix.FanotifyEventMetadata
		if binary.Read(events, binary.NativeEndian, &e) != nil {
			return
		}
		go func() { // when may open files there, too
			defer unix.Close(int(e.Fd))
			if int(e.Pid) != os.Getpid() {
				deciding.Lock()
				defer deciding.Unlock()
				if path, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", e.Fd)); !found && when(filepath.Base(path)) {
					found = true
					close(held)
					return
				}
			}
			_ = binary.Write(events, binary.NativeEndian, unix.FanotifyResponse{Fd: e.Fd, Response: unix.FAN_ALLOW}) // it may be closed
		}()
	}
}
