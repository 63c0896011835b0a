package cis

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

const (
	oneProcess = "the control plane is a single process, not started from a pod specification"
	inMemory   = "it is part of the server's process and has no credentials on disk"
)

var controlPlaneFiles = []control{
	{"1.1.1", "API server's pod specification, mode", absent(oneProcess)},
	{"1.1.2", "API server's pod specification, owner", absent(oneProcess)},
	{"1.1.3", "controller manager's pod specification, mode", absent(oneProcess)},
	{"1.1.4", "controller manager's pod specification, owner", absent(oneProcess)},
	{"1.1.5", "scheduler's pod specification, mode", absent(oneProcess)},
	{"1.1.6", "scheduler's pod specification, owner", absent(oneProcess)},
	{"1.1.7", "etcd's pod specification, mode", absent(oneProcess)},
	{"1.1.8", "etcd's pod specification, owner", absent(oneProcess)},
	{"1.1.9", "CNI configuration, mode", mode(0o600, func(t *Target) string { return t.in("cni", "net.d", "*") })},
	{"1.1.10", "CNI configuration, owner", owner(func(t *Target) string { return t.in("cni", "net.d", "*") })},
	{"1.1.11", "the store's directory, mode", mode(0o700, func(t *Target) string { return t.in("store") })},
	{"1.1.12", "the store's directory, owner", owner(func(t *Target) string { return t.in("store") })},
	{"1.1.13", "administrator's credentials, mode", mode(0o600, func(t *Target) string { return t.Kubeconfig })},
	{"1.1.14", "administrator's credentials, owner", owner(func(t *Target) string { return t.Kubeconfig })},
	{"1.1.15", "scheduler's credentials, mode", absent(inMemory)},
	{"1.1.16", "scheduler's credentials, owner", absent(inMemory)},
	{"1.1.17", "controller manager's credentials, mode", absent(inMemory)},
	{"1.1.18", "controller manager's credentials, owner", absent(inMemory)},
	{"1.1.19", "keys and certificates, owner", owner(func(t *Target) string { return t.in("pki", "*") })},
	{"1.1.20", "certificates, mode", mode(0o644, func(t *Target) string { return t.in("pki", "*.crt") })},
	{"1.1.21", "keys, mode", mode(0o600, func(t *Target) string { return t.in("pki", "*.[kp]e[ym]") })},
}

var nodeFiles = []control{
	{"4.1.1", "service unit, mode", mode(0o600, unit)},
	{"4.1.2", "service unit, owner", owner(unit)},
	{"4.1.3", "proxy's credentials, mode", absent(inMemory)},
	{"4.1.4", "proxy's credentials, owner", absent(inMemory)},
	{"4.1.5", "node's credentials, mode", mode(0o600, func(t *Target) string { return t.in("pki", "*kubelet*.pem") })},
	{"4.1.6", "node's credentials, owner", owner(func(t *Target) string { return t.in("pki", "*kubelet*.pem") })},
	{"4.1.7", "client CA, mode", mode(0o644, func(t *Target) string { return t.in("pki", "client-ca.crt") })},
	{"4.1.8", "client CA, owner", owner(func(t *Target) string { return t.in("pki", "client-ca.crt") })},
	{"4.1.9", "configuration file, mode", mode(0o600, func(t *Target) string { return t.ConfigFile })},
	{"4.1.10", "configuration file, owner", owner(func(t *Target) string { return t.ConfigFile })},
}

func unit(*Target) string { return "/etc/systemd/system/skiff*.service" }

// look checks one control.
type look = func(context.Context, *Target) finding

// mode checks that files have no permissions beyond most.
func mode(most fs.FileMode, pattern func(*Target) string) look {
	good, do := fmt.Sprintf("mode %04o or stricter", most), fmt.Sprintf("chmod %04o ", most)
	return eachFile(pattern, good, do, func(info fs.FileInfo) (string, bool) {
		is := info.Mode().Perm()
		return fmt.Sprintf("has mode %04o", is), is&^most == 0
	})
}

// owner checks that files belong to root.
func owner(pattern func(*Target) string) look {
	return eachFile(pattern, "owned by root", "chown root:root ", func(info fs.FileInfo) (string, bool) {
		s, ok := info.Sys().(*syscall.Stat_t)
		if !ok {
			return "has an unknown owner", false
		}
		return fmt.Sprintf("belongs to %d:%d", s.Uid, s.Gid), s.Uid == 0 && s.Gid == 0
	})
}

// eachFile checks all files that match a pattern. good describes the files if all pass, and do is
// the command that fixes one.
func eachFile(pattern func(*Target) string, good, do string, look func(fs.FileInfo) (is string, ok bool)) look {
	return func(_ context.Context, t *Target) finding {
		paths, err := filepath.Glob(pattern(t))
		if err != nil {
			return unknown(err)
		}
		if len(paths) == 0 {
			return finding{NotApplicable, "there is no " + pattern(t), ""}
		}
		for _, path := range paths {
			info, err := os.Stat(path)
			if err != nil {
				return unknown(err)
			}
			if is, ok := look(info); !ok {
				return fail(path+" "+is, do+path)
			}
		}
		return pass("%s: %s", some(paths), good)
	}
}

// some returns the first elements of a list, and how many more there are.
func some(list []string) string {
	const most = 3
	if len(list) <= most {
		return strings.Join(list, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(list[:most], ", "), len(list)-most)
}
