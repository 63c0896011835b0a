package kubelet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/datamover"
	"skiff/agent/kubelet/fence"
	"skiff/agent/kubelet/localvolume"
	"skiff/agent/kubelet/pod"
	"skiff/internal/host/freezer"
	"skiff/internal/protocol/volumeapi"
)

// makeDataMover creates what backs up and moves local volumes, and what fences their pods.
func (k *Kubelet) makeDataMover() {
	pods := volumeUsers{k}
	k.fence = fence.New(fence.Config{
		Dir: k.deps.PermitDir, Program: k.deps.FenceProgram, API: k.deps.Client.CoreV1().RESTClient(), Cgroup: pods.Cgroup,
		Mark: k.localVolumes.SetFenced, IsMarked: localvolume.IsFenced, Reconnect: k.deps.Reconnect, Renewed: pods.RetryVolumes, Log: k.log,
		IsHere: func(v *corev1.PersistentVolume) bool {
			n, err := k.node.get()
			return err == nil && volumeapi.HostnameOf(v) == volumeapi.Hostname(n)
		},
	})
	k.dataMover = datamover.New(datamover.Config{
		Volumes: k.localVolumes, Fence: k.fence, Pods: pods, Images: k.deps.ImportedImages, DataDir: k.cfg.DataDir, Program: k.deps.BackupProgram, Log: k.log,
	})
	if k.cgroups != nil {
		k.cgroups.ThawPods() // in case the last process was killed together with a backup
	}
}

// useVolume returns an error if no container of a pod may start with the volume at path.
func (k *Kubelet) useVolume(uid types.UID, path string) error {
	k.dataMover.AwaitResume(uid, path)
	return k.fence.Check(uid, path)
}

// ImportedImages returns the names of the images that an administrator has put on the node, each with its ID.
func (k *Kubelet) ImportedImages(ctx context.Context) (map[string]string, error) {
	return k.imageManager.Imported(ctx)
}

// volumeUsers implements datamover.Pods.
type volumeUsers struct{ k *Kubelet }

func (u volumeUsers) RetryVolumes() { u.k.pods.RetryVolumes() }

func (u volumeUsers) Users(path, name string) []types.UID {
	all := slices.Concat(u.k.volumes.Users(path), u.k.volumes.LocalUsers(name))
	slices.Sort(all)
	return slices.Compact(all)
}

func (u volumeUsers) Cgroup(uid types.UID) (freezer.Cgroup, error) {
	if u.k.cgroups == nil {
		return "", errors.New("the node has no cgroups")
	}
	return u.k.cgroups.Freezer(uid)
}

func (u volumeUsers) Running(uid types.UID) (found *corev1.Pod, ids map[string]string) {
	ids = map[string]string{}
	u.k.pods.Containers(func(p *corev1.Pod, name string, c pod.Container) {
		if p.UID == uid {
			found, ids[name] = p, c.ID
		}
	})
	return found, ids
}

func (u volumeUsers) Exec(ctx context.Context, id string, command []string, timeout time.Duration) error {
	resp, err := u.k.deps.Runtime.ExecSync(ctx, &runtimeapi.ExecSyncRequest{ContainerId: id, Cmd: command, Timeout: max(int64(timeout/time.Second), 1)})
	if err == nil && resp.ExitCode != 0 {
		return fmt.Errorf("exit code %d: %.200s", resp.ExitCode, bytes.TrimSpace(resp.Stderr))
	}
	return err
}
