package volume

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// signatures identify file systems that volumes can have.
var signatures = []struct {
	at    int64
	magic string
	// types are the names under which the kernel mounts the file system, the best first.
	types []string
}{
	{0x438, "\x53\xef", []string{"ext4", "ext3", "ext2"}},
	{0, "XFSB", []string{"xfs"}},
	{0x10040, "_BHRfS_M", []string{"btrfs"}},
	{0x400, "\x10\x20\xf5\xf2", []string{"f2fs"}},
}

// diskTypes are the possible types of file systems. The kernel ignores the disk for types such as proc and cgroup2, so
// a pod would get control over the node.
var diskTypes = []string{
	"bcachefs", "btrfs", "erofs", "exfat", "ext2", "ext3", "ext4", "f2fs", "gfs2", "hfsplus", "iso9660", "jfs", "nilfs2", "ntfs", "ntfs3", "ocfs2",
	"reiserfs", "squashfs", "udf", "vfat", "xfs",
}

// Everything that a disk can contain has a signature in its first or last part: partition tables, RAIDs, file
// systems. A disk is only formatted if both parts are empty.
const (
	firstPart = 2 << 20
	lastPart  = 1 << 20
)

// fileSystem returns the type of the disk's file system. It formats an empty disk. want may be "".
func fileSystem(ctx context.Context, device, want string, readOnly bool, log *slog.Logger) (string, error) {
	if want != "" && !slices.Contains(diskTypes, want) {
		return "", fmt.Errorf("fsType %q is not a file system for disks", want)
	}
	f, err := os.Open(device)
	if err != nil {
		return "", err
	}
	found, empty, err := inspect(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return "", fmt.Errorf("read the disk: %w", err)
	}
	switch {
	case found != nil && want == "":
		return found[0], nil
	case found != nil:
		if slices.Contains(found, want) {
			return want, nil
		}
		return "", fmt.Errorf("the disk has a file system of type %s, not %s", found[0], want)
	case !empty && want == "":
		return "", errors.New("the disk is not empty, and has no known file system: it may contain data, so it is not formatted; set fsType to its file system, or use another disk")
	case !empty:
		return want, nil // the kernel may know it
	case readOnly:
		return "", errors.New("the disk is empty, and cannot be formatted because the volume is read-only")
	}
	want = cmp.Or(want, "ext4")
	return want, format(ctx, device, want, log)
}

// inspect returns the possible types of a disk's file system, nil if it has none that is known. empty is true if the
// disk contains nothing at all.
func inspect(disk io.ReadSeeker) (types []string, empty bool, err error) {
	first := make([]byte, firstPart)
	n, err := io.ReadFull(disk, first)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, false, err
	}
	first = first[:n]
	for _, s := range signatures {
		if end := s.at + int64(len(s.magic)); end <= int64(n) && string(first[s.at:end]) == s.magic {
			return s.types, false, nil
		}
	}
	if _, err := disk.Seek(-min(lastPart, int64(n)), io.SeekEnd); err != nil {
		return nil, false, err
	}
	last, err := io.ReadAll(io.LimitReader(disk, lastPart))
	return nil, isZero(first) && isZero(last), err
}

func isZero(b []byte) bool { return len(bytes.Trim(b, "\x00")) == 0 }

// formatOptions are the same as upstream's.
var formatOptions = map[string][]string{"ext3": {"-F", "-m0"}, "ext4": {"-F", "-m0"}, "xfs": {"-f"}}

// format creates a file system with the node's own program, the only one that volumes on disks can need.
func format(ctx context.Context, device, fsType string, log *slog.Logger) error {
	program := "mkfs." + fsType
	path := ""
	for _, dir := range append(filepath.SplitList(os.Getenv("PATH")), "/usr/sbin", "/sbin") {
		if p, err := exec.LookPath(filepath.Join(dir, program)); err == nil && filepath.IsAbs(p) {
			path = p
			break
		}
	}
	if path == "" {
		return fmt.Errorf("the disk is empty, and this node has no %s to format it: install it, or format the disk elsewhere", program)
	}
	log.Info("formatting an empty disk", "device", device, "type", fsType)
	// If the pod is deleted meanwhile, the disk must not stay half-formatted: nothing would format it again.
	out, err := exec.CommandContext(context.WithoutCancel(ctx), path, append(formatOptions[fsType], device)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("format the disk with %s: %w: %s", program, err, bytes.TrimSpace(out))
	}
	return nil
}
