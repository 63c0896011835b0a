package tasks

import (
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// ipcSysctls are the sysctls of an IPC namespace, in addition to fs.mqueue.* (ipc_namespaces(7)).
var ipcSysctls = []string{
	"kernel.msgmax", "kernel.msgmnb", "kernel.msgmni", "kernel.sem",
	"kernel.shmall", "kernel.shmmax", "kernel.shmmni", "kernel.shm_rmid_forced",
}

// namespaceOfSysctl returns the namespace that contains a sysctl. It returns "" if there is none, or if
// the name might not be a plain path below /proc/sys.
func namespaceOfSysctl(name string) specs.LinuxNamespaceType {
	switch {
	case strings.Contains(name, "/"):
		return ""
	case strings.HasPrefix(name, "net."):
		return specs.NetworkNamespace
	case strings.HasPrefix(name, "fs.mqueue."), slices.Contains(ipcSysctls, name):
		return specs.IPCNamespace
	case name == "kernel.domainname":
		return specs.UTSNamespace
	}
	return ""
}

// procName returns the name of a namespace in /proc/PID/ns.
func procName(kind specs.LinuxNamespaceType) string {
	if kind == specs.NetworkNamespace {
		return "net"
	}
	return string(kind)
}

func isNamespace(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && int64(fs.Type) == unix.NSFS_MAGIC
}

// createNamespaces creates the IPC and UTS namespaces that have a path, and mounts them there. The
// network namespace exists already. All sysctls must belong to these.
func createNamespaces(paths map[specs.LinuxNamespaceType]string, hostname string, sysctls map[string]string) error {
	return onOwnThread(func() error {
		if err := enterNetwork(paths[specs.NetworkNamespace]); err != nil {
			return fmt.Errorf("enter the network namespace: %w", err)
		}
		for kind, flag := range map[specs.LinuxNamespaceType]int{specs.IPCNamespace: unix.CLONE_NEWIPC, specs.UTSNamespace: unix.CLONE_NEWUTS} {
			if err := enterNew(kind, flag, paths[kind]); err != nil {
				return fmt.Errorf("create the %s namespace: %w", kind, err)
			}
		}
		if paths[specs.UTSNamespace] != "" && hostname != "" {
			if err := unix.Sethostname([]byte(hostname)); err != nil {
				return fmt.Errorf("set the host name %q: %w", hostname, err)
			}
		}
		// Sorted, so that the result is always the same if they depend on each other.
		for _, name := range slices.Sorted(maps.Keys(sysctls)) {
			if err := writeSysctl(name, sysctls[name]); err != nil {
				return fmt.Errorf("set sysctl %s: %w", name, err)
			}
		}
		return nil
	})
}

// onOwnThread runs f on a thread that exits afterwards.
func onOwnThread(f func() error) error {
	result := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != unix.Getpid() {
			result <- f()
			return
		}
		// The main thread cannot exit, and /proc/self shows its namespaces.
		defer runtime.UnlockOSThread()
		result <- onOwnThread(f)
	}()
	return <-result
}

func enterNetwork(path string) error {
	if path == "" {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Setns(int(f.Fd()), unix.CLONE_NEWNET)
}

func enterNew(kind specs.LinuxNamespaceType, flag int, path string) error {
	if path == "" {
		return nil
	}
	if err := unix.Unshare(flag); err != nil {
		return err
	}
	if err := os.WriteFile(path, nil, 0o400); err != nil {
		return err
	}
	return unix.Mount("/proc/thread-self/ns/"+procName(kind), path, "", unix.MS_BIND, "")
}

func writeSysctl(name, value string) error {
	f, err := os.OpenFile("/proc/sys/"+strings.ReplaceAll(name, ".", "/"), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteString(value)
	return err
}
