package confine

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) {
	if os.Args[0] != "confined" {
		os.Exit(m.Run())
	}
	if err := errors.Join(Enter(os.Args[1], NewUser(), 3), Filter()); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	attempt(os.Args[2])
	os.Stdout.Close()
	_, _ = io.Copy(io.Discard, os.Stdin) // while the test looks at this process
}

// attempt prints what does not behave as it should in a confined process.
func attempt(address string) {
	raw := func(call uintptr, args ...uintptr) error {
		args = append(args, 0, 0, 0)
		_, _, errno := unix.RawSyscall(call, args[0], args[1], args[2])
		return errno
	}
	second := func(_ any, err error) error { return err }
	tcp, _ := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	for what, err := range map[string]error{
		"open":              second(os.Open("/")),
		"stat":              second(os.Stat("/")),
		"mkdir":             os.Mkdir("/x", 0o700),
		"exec":              syscall.Exec("/bin/sh", nil, nil),
		"execveat":          raw(unix.SYS_EXECVEAT),
		"fork":              raw(unix.SYS_CLONE, uintptr(unix.SIGCHLD)),
		"clone3":            raw(unix.SYS_CLONE3),
		"unshare":           unix.Unshare(0),
		"chdir":             unix.Chdir("/"),
		"signal":            unix.Kill(os.Getpid(), 0),
		"signal to another": unix.Tgkill(1<<30, 1<<30, 0),
		"ptrace":            unix.PtraceAttach(1 << 30),
		"prctl":             unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0),
		"ioctl":             second(unix.IoctlGetInt(tcp, unix.SIOCOUTQ)),
		"io_uring":          raw(unix.SYS_IO_URING_SETUP),
		"bpf":               raw(unix.SYS_BPF),
		"keyctl":            raw(unix.SYS_KEYCTL),
		"memfd":             second(unix.MemfdCreate("x", 0)),
		"executable memory": second(unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_EXEC, unix.MAP_ANON|unix.MAP_PRIVATE)),
		"mprotect":          raw(unix.SYS_MPROTECT),
		"abstract socket":   second(net.Dial("unix", "@any")),
		"socket pair":       second(unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM, 0)),
		"netlink":           second(unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW, 0)),
		"UDP":               second(unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)),
		"MPTCP":             second(unix.Socket(unix.AF_INET, unix.SOCK_STREAM, unix.IPPROTO_MPTCP)),
		"listen":            unix.Listen(tcp, 1),
		"socket option":     unix.SetsockoptString(tcp, unix.IPPROTO_TCP, unix.TCP_ULP, "tls"),
		"lock":              second(unix.FcntlInt(uintptr(tcp), unix.F_SETLEASE, unix.F_RDLCK)),
	} {
		if !errors.Is(err, unix.EPERM) {
			fmt.Printf("%s: %v\n", what, err)
		}
	}

	// New threads, memory, timers and connections work.
	var threads sync.WaitGroup
	for range 8 {
		threads.Go(func() {
			runtime.LockOSThread()
			runtime.KeepAlive(make([]byte, 16<<20))
			runtime.GC()
			if conn, err := net.DialTimeout("tcp", address, time.Minute); err != nil {
				fmt.Println(err)
			} else {
				conn.Close()
			}
		})
	}
	threads.Wait()
}

func TestConfined(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change its user")
	}
	if _, _, errno := syscall.AllThreadsSyscall(syscall.SYS_GETPID, 0, 0, 0); errno != 0 {
		t.Skip("a program with cgo cannot confine all of its threads; set CGO_ENABLED=0")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer listener.Close()
	root := t.TempDir()
	leaked, err := os.Open(root)
	must(err)
	defer leaked.Close()
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{"confined", root, listener.Addr().String()}, ExtraFiles: []*os.File{leaked}}
	cmd.SysProcAttr = &syscall.SysProcAttr{AmbientCaps: []uintptr{unix.CAP_NET_RAW}, Credential: &syscall.Credential{Groups: []uint32{7}}}
	stdin, err := cmd.StdinPipe()
	must(err)
	stdout, err := cmd.StdoutPipe()
	must(err)
	must(cmd.Start())
	defer func() { stdin.Close(); must(cmd.Wait()) }()
	if said, _ := io.ReadAll(stdout); len(said) > 0 {
		t.Fatalf("want EPERM for what is forbidden, and no error for the rest:\n%s", said)
	}

	dir := fmt.Sprint("/proc/", cmd.Process.Pid)
	threads, err := os.ReadDir(dir + "/task")
	must(err)
	for _, thread := range threads {
		status, err := os.ReadFile(dir + "/task/" + thread.Name() + "/status")
		if err != nil {
			continue // it has ended with its goroutine
		}
		const none = ":\t0000000000000000\n"
		for _, want := range []string{"CapInh" + none, "CapPrm" + none, "CapEff" + none, "CapBnd" + none, "CapAmb" + none, "NoNewPrivs:\t1\n", "Seccomp:\t2\n", "Groups:\t \n"} {
			if !strings.Contains(string(status), want) || strings.Contains(string(status), "id:\t0\t") {
				t.Fatalf("want %q and no root in:\n%s", want, status)
			}
		}
	}
	if got, _ := os.Readlink(dir + "/root"); got != root {
		t.Errorf("the root directory is %q, want %q", got, root)
	}
	if got, _ := os.Readlink(dir + "/fd/3"); got == root {
		t.Error("an inherited descriptor is still open")
	}
}
