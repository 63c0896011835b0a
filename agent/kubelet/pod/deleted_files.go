package pod

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/container"
	"skiff/internal/files/diskusage"
)

// maxDeletedFiles limits how many deleted files of a pod are remembered, so that each counts once.
const maxDeletedFiles = 100_000

// imageVolumes is part of the paths in which containerd keeps the directories that images declare as VOLUME.
const imageVolumes = "/io.containerd.grpc.v1.cri/containers/"

// deletedFiles adds up the files that a pod's processes have deleted but still use. They occupy the disk, although no
// directory contains them.
type deletedFiles struct {
	usage *DiskUsage
	seen  map[[2]uint64]bool
	// emptyDirs is the directory of the pod's emptyDir volumes.
	emptyDirs string
	// passed may be nil.
	passed *passedFiles
}

// addDeletedFiles adds these files to u. Kernels before 5.8 do not say where they were.
func (m *Manager) addDeletedFiles(ctx context.Context, pod *corev1.Pod, u *DiskUsage) {
	s := m.snapshotOf(pod.UID)
	if s == nil || m.cfg.Cgroups == nil {
		return
	}
	d := deletedFiles{usage: u, seen: map[[2]uint64]bool{}, emptyDirs: filepath.Join("/", string(pod.UID), "volumes", "kubernetes.io~empty-dir") + "/"}
	path := m.cfg.Cgroups.PodPath(pod.UID, container.QOS(pod))
	containers := map[string][]string{}
	for _, c := range s.containers {
		if !c.running {
			continue
		}
		for _, pid := range m.cfg.Cgroups.Processes(path, c.id) {
			containers[c.name] = append(containers[c.name], "/proc/"+pid)
		}
	}
	if !pod.Spec.HostPID { // with that, it is normal to have the files of other containers open
		d.passed = newPassedFiles(&u.Passed, m.cfg.Node.PodDir(pod.UID), containers)
	}
	for name, procs := range containers {
		for _, proc := range procs {
			d.addProcess(ctx, name, proc)
		}
	}
}

// addProcess adds the files that a process has opened, those that it has only mapped, and its working directory.
func (d *deletedFiles) addProcess(ctx context.Context, container, proc string) {
	mounts := sync.OnceValue(func() map[int]*mountinfo.Info { return mountsOf(proc) })
	add := func(link string) {
		var st unix.Statx_t
		const flags = unix.AT_STATX_DONT_SYNC // a file server may not answer
		if unix.Statx(unix.AT_FDCWD, link, flags, unix.STATX_BASIC_STATS|unix.STATX_MNT_ID, &st) != nil {
			return
		}
		d.passed.add(ctx, link, &st, mounts)
		if d.isNew(&st) {
			d.add(container, mounts()[int(st.Mnt_id)], diskusage.Usage{Bytes: int64(st.Blocks) * 512, Inodes: 1})
		}
	}
	add(filepath.Join(proc, "cwd"))
	for _, kind := range []string{"fd", "map_files"} {
		dir, err := os.Open(filepath.Join(proc, kind))
		if err != nil {
			continue // the process has ended
		}
		for names := []string(nil); err == nil && ctx.Err() == nil; {
			names, err = dir.Readdirnames(1024)
			for _, name := range names {
				add(filepath.Join(proc, kind, name))
			}
		}
		dir.Close()
	}
}

// isNew reports whether this is a deleted file that was not counted yet.
func (d *deletedFiles) isNew(st *unix.Statx_t) bool {
	key := [2]uint64{unix.Mkdev(st.Dev_major, st.Dev_minor), st.Ino}
	if st.Nlink > 0 || st.Mode&unix.S_IFMT != unix.S_IFREG || st.Mask&unix.STATX_MNT_ID == 0 || d.seen[key] || len(d.seen) == maxDeletedFiles {
		return false
	}
	d.seen[key] = true
	return true
}

// add adds a file to the container or to the volume where it was. Files in memory do not count, which are on no mount
// or on a tmpfs.
func (d *deletedFiles) add(container string, mount *mountinfo.Info, usage diskusage.Usage) {
	if mount == nil {
		return
	}
	switch _, path, inEmptyDir := strings.Cut(mount.Root, d.emptyDirs); {
	case inEmptyDir && mount.FSType != "tmpfs":
		name, _, _ := strings.Cut(path, "/")
		add(d.usage.Volumes, name, usage)
	case mount.FSType == "overlay" || strings.Contains(mount.Root, imageVolumes):
		add(d.usage.Layers, container, usage)
	case mount.Root != "/":
		add(d.usage.Deleted, mount.Root, usage)
	}
}

func mountsOf(proc string) map[int]*mountinfo.Info {
	mounts := map[int]*mountinfo.Info{}
	f, err := os.Open(filepath.Join(proc, "mountinfo"))
	if err != nil {
		return mounts
	}
	defer f.Close()
	list, _ := mountinfo.GetMountsFromReader(f, nil) // the process may end meanwhile
	for _, m := range list {
		mounts[m.ID] = m
	}
	return mounts
}
