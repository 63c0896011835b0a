package archiver

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/files/podfile"
	"skiff/internal/programs/backup/xattr"
	"skiff/internal/restic"
)

func (a *Archiver) describe(name string, st *unix.Stat_t) restic.Node {
	n := restic.Node{Name: name, UID: st.Uid, GID: st.Gid, Inode: st.Ino, Links: uint64(st.Nlink), ModTime: timeOf(st.Mtim), ChangeTime: timeOf(st.Ctim)}
	n.AccessTime = n.ModTime // otherwise, reading would change the backup
	if device := uint64(st.Dev); device != a.device {
		n.DeviceID = device // that of the volume's own disk can change at a reboot
	}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		n.Type, n.Size = restic.File, st.Size
	case unix.S_IFDIR:
		n.Type, n.Mode, n.Links = restic.Dir, fs.ModeDir, 0
	case unix.S_IFLNK:
		n.Type, n.Mode = restic.Symlink, fs.ModeSymlink
	case unix.S_IFIFO:
		n.Type, n.Mode = restic.FIFO, fs.ModeNamedPipe
	case unix.S_IFBLK:
		n.Type, n.Mode, n.Device = restic.BlockDevice, fs.ModeDevice, uint64(st.Rdev)
	case unix.S_IFCHR:
		n.Type, n.Mode, n.Device = restic.CharDevice, fs.ModeDevice|fs.ModeCharDevice, uint64(st.Rdev)
	}
	n.SetPermissions(st.Mode)
	return n
}

// timeOf returns the nearest time that JSON can hold.
func timeOf(t unix.Timespec) time.Time {
	const year1, year9999 = -62135596800, 253402300799
	seconds, nanoseconds := t.Unix()
	return time.Unix(min(max(seconds, year1), year9999), nanoseconds).UTC()
}

// readMetadata adds what stat does not tell to the node of an entry of dir.
func readMetadata(dir *os.File, n *restic.Node) (err error) {
	path := fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), n.Name)
	if n.Type == restic.Symlink {
		if n.LinkTarget, err = os.Readlink(path); errors.Is(err, unix.EINVAL) {
			return podfile.ErrIrregular
		} else if err != nil {
			return err
		}
	}
	n.Attributes, err = xattr.Read(path)
	return err
}
