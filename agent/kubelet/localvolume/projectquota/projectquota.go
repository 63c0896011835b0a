// Package projectquota limits the size of directories on ext4 and xfs. Every file in the directory
// belongs to the same project, and the file system limits the space that a project uses.
//
// The file system must be mounted with the option prjquota, and ext4 must also have been created with
// the features quota and project.
//
//	err := projectquota.Set("/srv/volumes/a", 10<<30)
package projectquota

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"runtime"
	"strconv"
	"strings"
	"unsafe"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// ErrUnsupported is returned if the file system has no project quotas.
var ErrUnsupported = errors.New("the file system is not mounted with project quotas (option prjquota)")

// attributes is struct fsxattr in linux/fs.h.
type attributes struct {
	flags, extentSize, extents, project, cowExtentSize uint32
	_                                                  [8]byte
}

// limits is struct if_dqblk in linux/quota.h. Sizes are in KiB, except used, which is in bytes.
type limits struct {
	hardSize, softSize, used       uint64
	hardInodes, softInodes, inodes uint64
	_, _                           uint64
	valid                          uint32
	_                              uint32
}

const (
	getAttributes = 0x801c581f // FS_IOC_FSGETXATTR
	setAttributes = 0x401c5820 // FS_IOC_FSSETXATTR
	inheritFlag   = 0x200      // FS_XFLAG_PROJINHERIT

	projectQuota = 2        // PRJQUOTA
	getQuota     = 0x800007 // Q_GETQUOTA
	setQuota     = 0x800008 // Q_SETQUOTA
	validLimits  = 1 | 4    // QIF_BLIMITS, QIF_ILIMITS

	// projectAttribute is the extended attribute with the ID of a directory's project. Whoever owns the directory can
	// change its real project, to one whose limit somebody else needs, but only the administrator this attribute.
	projectAttribute = "trusted.skiff.project"

	// firstProject leaves the lower IDs to administrators.
	firstProject = 1 << 24
	// smallestFile is the size in bytes from which the limit of the number of files results. Without one,
	// empty files could use up the inodes of the file system.
	smallestFile = 4 << 10
)

// Set limits the size of a directory in bytes. The directory must be empty the first time.
func Set(dir string, size int64) error {
	d, err := open(dir)
	if err != nil {
		return err
	}
	defer d.file.Close()
	attrs, err := d.attributes()
	if err != nil {
		return err
	}
	if attrs.project = d.project(); attrs.project == 0 {
		if attrs.project, err = d.reserveProject(); err != nil {
			return err
		}
	}
	l := limits{valid: validLimits, hardSize: uint64(size+1023) / 1024, hardInodes: uint64(MaxFiles(size))}
	if err := d.quota(setQuota, attrs.project, &l); err != nil {
		return fmt.Errorf("limit the size of %s: %w", dir, err)
	}
	attrs.flags |= inheritFlag
	if err := d.ioctl(setAttributes, &attrs); err != nil {
		return fmt.Errorf("set the project of %s: %w", dir, err)
	}
	return nil
}

// Project is the ID of a directory's project, 0 for none.
type Project uint32

// Of returns the project of a directory whose size Set has limited.
func Of(dir string) Project {
	d, err := open(dir)
	if err != nil {
		return 0
	}
	defer d.file.Close()
	return Project(d.project())
}

// Free removes the limits of the project, so that another directory can use its ID. The project's directory
// must be removed before. dir is any directory on the same file system.
func (p Project) Free(dir string) {
	if p == 0 {
		return
	}
	if d, err := open(dir); err == nil {
		_ = d.quota(setQuota, uint32(p), &limits{valid: validLimits}) // otherwise, the ID remains reserved
		d.file.Close()
	}
}

// directory is an open directory on a file system with project quotas.
type directory struct {
	file *os.File
	// device is the device of the file system.
	device string
}

func open(dir string) (*directory, error) {
	mounts, err := mountinfo.GetMounts(mountinfo.ParentsFilter(dir))
	if err != nil {
		return nil, fmt.Errorf("find the file system of %s: %w", dir, err)
	}
	var at *mountinfo.Info
	for _, m := range mounts {
		if at == nil || len(m.Mountpoint) >= len(at.Mountpoint) {
			at = m
		}
	}
	if at == nil || !hasQuotas(at.VFSOptions) {
		return nil, ErrUnsupported
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	return &directory{file: f, device: at.Source}, nil
}

// hasQuotas reports whether these mount options enforce project quotas.
func hasQuotas(options string) bool {
	for o := range strings.SplitSeq(options, ",") {
		if o == "prjquota" || o == "pquota" {
			return true
		}
	}
	return false
}

// project returns the ID of the directory's project, 0 if Set has not been called for it.
func (d *directory) project() uint32 {
	var text [16]byte
	n, err := unix.Fgetxattr(int(d.file.Fd()), projectAttribute, text[:])
	if err != nil {
		return 0
	}
	id, _ := strconv.ParseUint(string(text[:n]), 10, 32) // 0 if it is invalid
	return uint32(id)
}

func (d *directory) reserveProject() (uint32, error) {
	id, err := d.freeProject()
	if err != nil {
		return 0, err
	}
	if err := unix.Fsetxattr(int(d.file.Fd()), projectAttribute, strconv.AppendUint(nil, uint64(id), 10), 0); err != nil {
		return 0, fmt.Errorf("record the project of %s: %w", d.file.Name(), err)
	}
	return id, nil
}

// freeProject returns the ID of a project that has no files and no limits.
func (d *directory) freeProject() (uint32, error) {
	h := fnv.New32a()
	h.Write([]byte(d.file.Name()))
	id := h.Sum32()
	for range 100 {
		id = max(id, firstProject)
		var l limits
		err := d.quota(getQuota, id, &l)
		if errors.Is(err, unix.ENOENT) || err == nil && l.hardSize == 0 && l.inodes == 0 && l.used == 0 { // xfs returns ENOENT
			return id, nil
		}
		if err != nil {
			return 0, fmt.Errorf("read the quota of project %d: %w", id, err)
		}
		id++
	}
	return 0, errors.New("no free project ID")
}

func (d *directory) attributes() (attributes, error) {
	var a attributes
	if err := d.ioctl(getAttributes, &a); err != nil {
		return a, fmt.Errorf("read the project of %s: %w", d.file.Name(), err)
	}
	return a, nil
}

func (d *directory) ioctl(request uintptr, a *attributes) error {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, d.file.Fd(), request, uintptr(unsafe.Pointer(a)))
	runtime.KeepAlive(d.file)
	if errno != 0 {
		return errno
	}
	return nil
}

// quota calls quotactl for a project.
func (d *directory) quota(command uintptr, project uint32, l *limits) error {
	command = command<<8 | projectQuota
	_, _, errno := unix.Syscall6(unix.SYS_QUOTACTL_FD, d.file.Fd(), command, uintptr(project), uintptr(unsafe.Pointer(l)), 0, 0)
	runtime.KeepAlive(d.file)
	if errno == unix.ENOSYS { // before Linux 5.14
		device, err := unix.BytePtrFromString(d.device)
		if err != nil {
			return err
		}
		_, _, errno = unix.Syscall6(unix.SYS_QUOTACTL, command, uintptr(unsafe.Pointer(device)), uintptr(project), uintptr(unsafe.Pointer(l)), 0, 0)
	}
	if errno != 0 {
		return errno
	}
	return nil
}

// MaxFiles returns how many files a directory with a size in bytes can have.
func MaxFiles(size int64) int64 { return size/smallestFile + 64 }
