package container

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// disk returns the path of the sparse file that the boot script mounts over the work directory.
func (c *Container) disk() string { return filepath.Join(c.work, "disk") }

// formatDisk creates the disk, if there is to be one, with the files of the work directory.
func (c *Container) formatDisk() error {
	if c.cfg.Disk == 0 {
		return nil
	}
	made := c.work + ".disk"
	out, err := exec.Command("mkfs.ext4", "-q", "-m0", "-Elazy_journal_init", "-d", c.work, made, fmt.Sprint(c.cfg.Disk>>10, "k")).CombinedOutput()
	if err != nil {
		return fmt.Errorf("mkfs.ext4: %w\n%s", err, out)
	}
	return os.Rename(made, c.disk())
}

// cutDisk makes the file system drop everything that it has not written to the disk yet.
func (c *Container) cutDisk() error {
	if c.cfg.Disk == 0 || !c.entered() {
		return nil
	}
	root, err := os.Open(c.Root())
	if err != nil {
		return err
	}
	defer root.Close()
	// With the descriptor open, the answer cannot change any more: this must never hit the machine's file system.
	var its, machines unix.Stat_t
	if err := errors.Join(unix.Fstatat(int(root.Fd()), rootMark, &its, 0), unix.Stat(c.work, &machines)); err != nil {
		return err
	}
	if its.Dev == machines.Dev {
		return errors.New("the disk is not mounted")
	}
	const shutdown, withoutFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	return unix.IoctlSetPointerInt(int(root.Fd()), shutdown, withoutFlush)
}

// awaitDiskUnused waits until the kernel has removed the container's mounts. Until then, mounting
// the disk would give the file system that was shut down.
func (c *Container) awaitDiskUnused() error {
	if c.cfg.Disk == 0 {
		return nil
	}
	for deadline := time.Now().Add(bootTimeout); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if out, err := exec.Command("losetup", "--associated", c.disk()).Output(); err != nil || len(out) == 0 {
			return err
		}
	}
	return fmt.Errorf("%s stays in use", c.disk())
}
