// Package confine turns a process that was started as root into one that can only compute, use the descriptors that it has
// been given, and open TCP connections (docs/internals/adr/0060-the-ingress-proxy-is-a-process-without-privileges.md).
//
//	user := confine.NewUser()                    // in the parent
//	err := confine.Enter(emptyDir, user, 4)      // in the child, before it reads any input
//	err = confine.Filter()
//
// The process confines itself, because its user could not reach its executable.
package confine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// maxThreads keeps the process from using up the box's process IDs.
	maxThreads = 1024
	// MaxFileSize is how much the process can write to a file that it has inherited, in bytes.
	MaxFileSize = 64 << 10
)

// User is the identity of a confined process.
type User struct{ UID, GID uint32 }

// NewUser returns a user that nobody else has. Pods cannot ask for IDs above 2^31, and no convention gives them to
// accounts. The UID is random, because a pod that runs as root can still take any that it knows, and use up what the
// kernel allows each user. The GID is always the same on a box.
//
// In a user namespace without these IDs, such as that of a container, both are the one below that of nobody.
func NewUser() User {
	const first, count, belowNobody = 4_000_000_000, 100_000_000, 65533
	if !hasAllIDs("/proc/self/uid_map") || !hasAllIDs("/proc/self/gid_map") {
		return User{belowNobody, belowNobody}
	}
	return User{UID: first + rand.Uint32N(count), GID: first}
}

// hasAllIDs reads a map of user_namespaces(7). Kernels without such namespaces have none.
func hasAllIDs(path string) bool {
	text, err := os.ReadFile(path)
	return err != nil || strings.Join(strings.Fields(string(text)), " ") == "0 0 4294967295"
}

// Enter closes the inherited descriptors from firstUnused on, makes an empty directory the root, and becomes a user without
// capabilities, on all threads and for good. After an error, the process must exit. It does not work with cgo.
func Enter(root string, user User, firstUnused int) error {
	uid, gid := int(user.UID), int(user.GID) // the system calls get the same bits if int has only 32
	for _, step := range []struct {
		what string
		do   func() error
	}{
		{"close inherited files", func() error { return closeInherited(firstUnused) }},
		{"set limits", setLimits},
		{"change the root directory", func() error { return errors.Join(unix.Chroot(root), unix.Chdir("/")) }},
		{"empty the bounding set", dropBoundingSet},
		{"leave the groups", func() error { return syscall.Setgroups(nil) }},
		{"change the group", func() error { return syscall.Setresgid(gid, gid, gid) }},
		{"change the user", func() error { return syscall.Setresuid(uid, uid, uid) }},
		{"drop the capabilities", dropCapabilities},
		{"forbid tracing", func() error { return prctl(unix.PR_SET_DUMPABLE, 0) }},
		{"forbid new privileges", func() error { return prctl(unix.PR_SET_NO_NEW_PRIVS, 1) }},
	} {
		if err := step.do(); err != nil {
			return fmt.Errorf("%s: %w", step.what, err)
		}
	}
	return nil
}

// closeInherited closes what the parent has itself inherited, and so passes on unknowingly. Go's own descriptors have FD_CLOEXEC.
func closeInherited(first int) error {
	entries, err := os.ReadDir("/proc/self/fd")
	for _, e := range entries {
		fd, _ := strconv.Atoi(e.Name())
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); fd >= first && err == nil && flags&unix.FD_CLOEXEC == 0 {
			unix.Close(fd)
		}
	}
	return err
}

func setLimits() error {
	// The service's score would protect this process at the cost of all others. One that is higher may have to stay.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("0"), 0)
	for resource, most := range map[int]uint64{unix.RLIMIT_CORE: 0, unix.RLIMIT_FSIZE: MaxFileSize, unix.RLIMIT_NPROC: maxThreads} {
		var limit unix.Rlimit
		if err := unix.Getrlimit(resource, &limit); err != nil {
			return err
		}
		most = min(most, limit.Max)
		if err := unix.Setrlimit(resource, &unix.Rlimit{Cur: most, Max: most}); err != nil {
			return err
		}
	}
	return nil
}

func dropBoundingSet() error {
	for capability := uintptr(0); ; capability++ {
		if err := prctl(unix.PR_CAPBSET_DROP, capability); errors.Is(err, unix.EINVAL) && capability > 0 {
			return nil // the kernel has no more
		} else if err != nil {
			return err
		}
	}
}

// dropCapabilities also empties the sets that a change of the user leaves: the inheritable one, and all with some securebits.
func dropCapabilities() error {
	header, none := &unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &[2]unix.CapUserData{}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_CAPSET, uintptr(unsafe.Pointer(header)), uintptr(unsafe.Pointer(none)), 0); errno != 0 {
		return errno
	}
	return nil
}

func prctl(option, value uintptr) error {
	if _, _, errno := syscall.AllThreadsSyscall6(unix.SYS_PRCTL, option, value, 0, 0, 0, 0); errno == syscall.ENOTSUP {
		return errors.New("this skiff was built with cgo; build it with `make build`, or with CGO_ENABLED=0")
	} else if errno != 0 {
		return errno
	}
	return nil
}
