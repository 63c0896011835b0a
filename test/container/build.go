package container

import (
	"os"
	"path/filepath"
	"strings"
)

// layered are the directories in which the container sees the machine's files. Its changes are in the
// directory "changed" of the container's work directory.
var layered = []string{"usr", "etc"}

// build creates the directories of the container.
func (c *Container) build(layers []string) error {
	for _, dir := range []string{"root/proc", "root/sys", "root/dev", "root/run", "root/tmp", "root/root", "root/var/log", "root/var/lib", "root/var/tmp", "root/opt"} {
		if err := os.MkdirAll(filepath.Join(c.work, dir), 0o755); err != nil {
			return err
		}
	}
	for _, link := range []string{"bin", "sbin", "lib", "lib32", "lib64", "libx32"} {
		if to, err := os.Readlink("/" + link); err == nil {
			if err := os.Symlink(to, filepath.Join(c.Dir, link)); err != nil {
				return err
			}
		}
	}
	for _, name := range layered {
		lower := []string{}
		for _, l := range layers {
			if dir := filepath.Join(l, name); isDir(dir) {
				lower = append(lower, dir)
			}
		}
		options := "lowerdir=" + strings.Join(append(lower, "/"+name), ":")
		for _, dir := range []string{"root/" + name, "changed/" + name, "merging/" + name} {
			if err := os.MkdirAll(filepath.Join(c.work, dir), 0o755); err != nil {
				return err
			}
		}
		if err := os.WriteFile(filepath.Join(c.work, "lower-"+name), []byte(options), 0o600); err != nil {
			return err
		}
	}
	if err := os.WriteFile(filepath.Join(c.Dir, rootMark), nil, 0o600); err != nil {
		return err
	}
	return c.writeFiles()
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// writeFiles writes the files that the container boots with.
func (c *Container) writeFiles() error {
	for _, files := range []map[string]string{c.cfg.Init.files, c.cfg.Files} {
		for path, text := range files {
			at := c.outside(path)
			if err := os.MkdirAll(filepath.Dir(at), 0o755); err != nil {
				return err
			}
			if err := os.WriteFile(at, []byte(text), 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}

// outside returns where a changed file of the container is on the machine.
func (c *Container) outside(path string) string {
	path = strings.TrimPrefix(path, "/")
	for _, name := range layered {
		if strings.HasPrefix(path, name+"/") {
			return filepath.Join(c.work, "changed", path)
		}
	}
	return filepath.Join(c.Dir, path)
}

// bootScript mounts the container's file systems, and becomes the init system. $0 is the work
// directory, $1 a script that mounts the cgroups, $2 Config.Prepare, and the rest the command of the
// init system. The kernel's settings are read-only, except for those of the network, which has its
// own namespace.
const bootScript = `set -e
[ ! -e "$0/disk" ] || mount -o loop,noinit_itable,discard "$0/disk" "$0"
cd "$0"
cgroups=$1 prepare=$2
shift 2
mount --bind root root
for d in usr etc; do
	mount -t overlay overlay -o "$(cat lower-$d),upperdir=changed/$d,workdir=merging/$d" root/$d
done
cd root
mount -t proc proc proc
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount --bind proc/sys/net proc/sys/net
mount -o remount,bind,rw proc/sys/net
mount -t sysfs -o ro sysfs sys
mount -t tmpfs -o mode=755 tmpfs dev
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=0666,mode=0620 devpts dev/pts
mount -t tmpfs tmpfs dev/shm
for node in "null 3" "zero 5" "full 7" "random 8" "urandom 9"; do
	mknod -m 666 dev/${node% *} c 1 ${node#* }
done
mknod -m 666 dev/tty c 5 0
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs tmpfs tmp
sh -c "$cgroups" sh sys/fs/cgroup
ip link set lo up 2>/dev/null || :
mkdir run/old
pivot_root . run/old
cd /
umount -l /run/old
rmdir /run/old
sh -ec "$prepare"
exec "$@" </dev/null
`
