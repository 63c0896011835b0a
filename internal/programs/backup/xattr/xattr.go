// Package xattr reads and writes the extended attributes that backups keep. It does not follow a link at the end of a path.
package xattr

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"skiff/internal/restic"
)

// maxSize is the kernel's limit for a value, and for the list of names.
const maxSize = 64 << 10

// isKept leaves out the attributes that belong to the node, not to the data.
func isKept(name string) bool {
	return name != "" && name != "security.selinux" && !strings.HasPrefix(name, "trusted.skiff.") && !strings.HasPrefix(name, "trusted.SGI_")
}

func names(path string) ([]string, error) {
	if n, err := unix.Llistxattr(path, nil); n == 0 || errors.Is(err, unix.ENOTSUP) {
		return nil, nil
	}
	buf := make([]byte, maxSize)
	n, err := unix.Llistxattr(path, buf)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Sorted(strings.SplitSeq(string(buf[:n]), "\x00")), func(name string) bool { return !isKept(name) }), nil
}

// Read returns the attributes of a file, sorted by name.
func Read(path string) (list []restic.Attribute, err error) {
	all, err := names(path)
	for _, name := range all {
		buf := make([]byte, maxSize)
		if n, err := unix.Lgetxattr(path, name, buf); err == nil {
			list = append(list, restic.Attribute{Name: name, Value: slices.Clone(buf[:n])})
		} else if !errors.Is(err, unix.ENODATA) {
			return nil, err
		}
	}
	return list, err
}

// Replace gives a file these attributes and no others. lost is true if the file system does not support some.
func Replace(path string, list []restic.Attribute) (lost bool, err error) {
	present, err := names(path)
	for _, name := range present {
		_ = unix.Lremovexattr(path, name) // security modules insist on theirs
	}
	for _, a := range list {
		if !isKept(a.Name) {
			continue
		}
		if err := unix.Lsetxattr(path, a.Name, a.Value, 0); errors.Is(err, unix.ENOTSUP) {
			lost = true
		} else if err != nil {
			return lost, fmt.Errorf("set the attribute %q: %w", a.Name, err)
		}
	}
	return lost, err
}
