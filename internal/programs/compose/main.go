// Command compose is skiff-compose, which converts one Compose project for package skiff/internal/protocol/compose.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"skiff/internal/programs/compose/translate"
	"skiff/internal/protocol/compose"
)

func main() {
	if err := run(json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)); err != nil {
		fmt.Fprintln(os.Stderr, "skiff-compose is a part of skiff:", err)
		os.Exit(1)
	}
}

func run(in *json.Decoder, out *json.Encoder) error {
	var request compose.Request
	if err := in.Decode(&request); err != nil {
		return err
	}
	if err := errors.Join(setLimits(), dropPrivileges()); err != nil {
		return err
	}
	result, refusal := translate.Project(request, func(path string) ([]byte, error) {
		var f compose.File
		switch err := errors.Join(out.Encode(compose.Message{Read: path}), in.Decode(&f)); {
		case err != nil:
			return nil, err
		case f.Missing:
			return nil, fs.ErrNotExist
		case f.Error != "":
			return nil, errors.New(f.Error)
		}
		return f.Content, nil
	})
	return out.Encode(compose.Message{Result: result, Refusal: refusal})
}

// setLimits bounds memory, and time for the case that the caller is gone.
func setLimits() error {
	const cpuSeconds = 90
	// The kernel also counts the runtime's tables, which stay almost untouched.
	const data = compose.MaxMemory + (strconv.IntSize-32)<<20 + 16<<20
	debug.SetMemoryLimit(compose.MaxMemory / 2)
	debug.SetMaxStack(compose.MaxMemory / 4)
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // the limit holds without it
	return errors.Join(lower(unix.RLIMIT_DATA, data), lower(unix.RLIMIT_CPU, cpuSeconds))
}

func lower(resource int, most uint64) error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(resource, &limit); err != nil {
		return err
	}
	most = min(most, limit.Max)
	return unix.Setrlimit(resource, &unix.Rlimit{Cur: most, Max: most})
}

// dropPrivileges is for the case that a later version of the library opens a file by itself.
func dropPrivileges() error {
	const nobody = 65534
	denyFiles()
	if os.Geteuid() != 0 {
		return nil
	}
	return errors.Join(syscall.Setgroups(nil), syscall.Setgid(nobody), syscall.Setuid(nobody))
}

// denyFiles forbids opening any file of the box, if the kernel has Landlock.
func denyFiles() {
	rules := unix.LandlockRulesetAttr{Handled_access_fs: unix.LANDLOCK_ACCESS_FS_MAKE_SYM<<1 - 1} // all of its first version
	fd, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, uintptr(unsafe.Pointer(&rules)), unsafe.Sizeof(rules.Handled_access_fs), 0)
	if errno == 0 {
		_, _, _ = syscall.AllThreadsSyscall6(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0, 0)
		_, _, _ = syscall.AllThreadsSyscall(unix.SYS_LANDLOCK_RESTRICT_SELF, fd, 0, 0)
	}
}
