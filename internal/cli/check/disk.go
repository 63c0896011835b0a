package check

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"skiff/internal/files/datadir"
	"skiff/internal/files/safepath"
)

// Minimum free space in MiB for a start, and for images.
const (
	startMiB  = 64
	imagesMiB = 500
)

// leastInodes is about the number of files in a small image.
const leastInodes = 10000

// dataDir checks the data directory, or its nearest existing parent.
func (b Box) dataDir(context.Context) Result {
	err := datadir.CheckUsable(b.DataDir, b.Role)
	var newer *datadir.NewerError
	var role *datadir.RoleError
	switch {
	case errors.As(err, &role):
		return fail(fmt.Sprintf("%s belongs to a skiff %s", b.DataDir, role.Is), role.Advice())
	case errors.As(err, &newer):
		return fail(b.DataDir+" was last used by a newer skiff, "+newer.Marker.Skiff, "install that version or a later one")
	case err != nil:
		found, do, _ := strings.Cut(err.Error(), ": ")
		if errors.As(err, new(*os.PathError)) || do == "" {
			found, do = err.Error(), "repair it, or choose another --data-dir"
		}
		return fail(found, do)
	}
	dir := existing(b.DataDir)
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return fail(err.Error(), "choose another --data-dir")
	}
	free := fs.Bavail * uint64(fs.Bsize) >> 20
	found := fmt.Sprintf("%d MiB free in %s", free, dir)
	switch {
	case fs.Flags&unix.ST_RDONLY != 0:
		return fail(dir+" is read-only", "choose another --data-dir")
	case free < startMiB:
		return fail(found, fmt.Sprintf("free some space: skiff needs %d MiB to start", startMiB))
	case safepath.Stranger(dir) != "":
		return warn(safepath.Stranger(dir), "whoever can do that can become root, and the cluster's administrator: correct its owner and mode, or choose another --data-dir")
	case free < imagesMiB:
		return warn(found, "free some space: images need several hundred MiB")
	case fs.Files > 0 && fs.Ffree < leastInodes:
		return warn(fmt.Sprintf("%d inodes free in %s", fs.Ffree, dir), "remove some files: images need many inodes")
	}
	return ok("%s", found)
}

// existing returns path or its nearest parent that exists.
func existing(path string) string {
	for path != "/" {
		if _, err := os.Stat(path); err == nil {
			break
		}
		path = filepath.Dir(path)
	}
	return path
}

// Magic numbers of file systems that golang.org/x/sys/unix does not define.
const (
	exfatMagic = 0x2011bab0
	ntfsMagic  = 0x5346544e
	ntfs3Magic = 0x7366746e
	fuseMagic  = 0x65735546
)

// fileSystem checks whether the data directory's file system supports the store and overlayfs,
// which needs extended attributes.
func (b Box) fileSystem(context.Context) Result {
	dir := existing(b.DataDir)
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return fail(err.Error(), "choose another --data-dir")
	}
	if fs.Flags&unix.ST_NOEXEC != 0 && b.Node {
		return fail(dir+" is mounted noexec", "containers cannot start: mount it without noexec, or choose another --data-dir")
	}
	const local = "choose a directory on ext4, xfs, btrfs or f2fs"
	switch uint32(fs.Type) {
	case unix.MSDOS_SUPER_MAGIC, exfatMagic, ntfsMagic, ntfs3Magic:
		return fail(dir+" is on a Windows file system", "it has no Unix permissions: "+local)
	case unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.V9FS_MAGIC:
		return warn(dir+" is on a network file system", "its locks and fsync are unreliable: "+local)
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC:
		return warn(dir+" is in memory", "nothing survives a reboot: "+local)
	case unix.OVERLAYFS_SUPER_MAGIC:
		return warn(dir+" is on overlayfs", "every container gets a full copy of its image; in a container, mount a volume there")
	case unix.ECRYPTFS_SUPER_MAGIC, fuseMagic:
		return warn(dir+" is on a layered file system", "every container may get a full copy of its image: "+local)
	}
	return ok("%s", fileSystemName(uint32(fs.Type)))
}

func fileSystemName(magic uint32) string {
	names := map[uint32]string{
		unix.EXT4_SUPER_MAGIC: "ext4", unix.XFS_SUPER_MAGIC: "xfs", unix.BTRFS_SUPER_MAGIC: "btrfs", unix.F2FS_SUPER_MAGIC: "f2fs",
	}
	if name, ok := names[magic]; ok {
		return name
	}
	return fmt.Sprintf("of type %#x", magic)
}
