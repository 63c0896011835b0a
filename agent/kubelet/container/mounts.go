package container

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/protocol/compose"
)

// mounts returns the mounts for the container's devices, and those of its volumes, hosts file and termination
// log.
func (n *Node) mounts(r Request, env *environment) ([]*runtimeapi.Mount, error) {
	var out []*runtimeapi.Mount
	for _, m := range r.Devices.GetMounts() {
		out = append(out, &runtimeapi.Mount{HostPath: m.HostPath, ContainerPath: m.ContainerPath, Readonly: m.ReadOnly})
	}
	for i := range r.Container.VolumeMounts {
		m, err := n.volumeMount(r, env, i)
		if err != nil {
			return nil, err
		}
		out = append(out, m)
	}
	out = n.withRootDir(out)
	hosts, err := n.hostsMount(r.Pod, r.Container, r.PodIPs)
	if err != nil {
		return nil, err
	}
	if hosts != nil {
		out = append(out, hosts)
	}
	if r.Container.TerminationMessagePath != "" {
		log, err := n.terminationLog(r.Pod, r.Container)
		if err != nil {
			return nil, err
		}
		out = append(out, log)
	}
	return out, nil
}

// withRootDir adds the kubelet's root directory for mounts that show a link to it, but not its target. It is mounted with the same
// rights, and never into another volume.
func (n *Node) withRootDir(mounts []*runtimeapi.Mount) []*runtimeapi.Mount {
	if n.BehindLink == nil {
		return mounts
	}
	for _, m := range mounts {
		from, to := n.BehindLink(m.HostPath, m.ContainerPath)
		covers := func(other *runtimeapi.Mount) bool {
			return strings.HasPrefix(to+"/", filepath.Clean(other.ContainerPath)+"/")
		}
		if from != "" && !slices.ContainsFunc(mounts, covers) {
			mounts = append(mounts, &runtimeapi.Mount{
				HostPath: from, ContainerPath: to, Readonly: m.Readonly, RecursiveReadOnly: m.RecursiveReadOnly, Propagation: m.Propagation,
			})
		}
	}
	return mounts
}

func (n *Node) volumeMount(r Request, env *environment, index int) (*runtimeapi.Mount, error) {
	vm := &r.Container.VolumeMounts[index]
	volume, err := r.Volumes.Volume(r.Pod, vm.Name)
	if err != nil {
		return nil, fmt.Errorf("cannot find volume %q to mount into container %q: %w", vm.Name, r.Container.Name, err)
	}
	recursive, err := RecursiveReadOnly(vm, r.Features)
	if err != nil {
		return nil, fmt.Errorf("failed to resolve recursive read-only mode: %w", err)
	}
	m := &runtimeapi.Mount{
		ContainerPath: vm.MountPath, HostPath: volume.Path, Image: volume.Image,
		Readonly:          vm.ReadOnly || volume.ReadOnly,
		Propagation:       propagation(vm.MountPropagation),
		RecursiveReadOnly: recursive,
	}
	if img := r.Images[vm.Name]; img != nil && m.Image != nil {
		m.Image.Image = fullName(img)
	}
	if !filepath.IsAbs(m.ContainerPath) {
		m.ContainerPath = filepath.Join("/", m.ContainerPath)
	}
	sub := vm.SubPath
	if vm.SubPathExpr != "" {
		if sub, err = expandSubPath(vm, env); err != nil {
			return nil, err
		}
	}
	switch {
	case !m.Readonly && !compose.MayWrite(volume.Writable, sub):
		return nil, errUnwritable(vm)
	case sub == "" && !volume.NoLinks:
	case volume.Image != nil:
		m.ImageSubPath = sub
	default:
		if m.HostPath, err = r.Volumes.SubPath(r.Pod, volume, vm.Name, r.Container.Name, index, cmp.Or(sub, ".")); err != nil {
			return nil, err
		}
	}
	return m, nil
}

func errUnwritable(vm *corev1.VolumeMount) error {
	return fmt.Errorf("volume %q is the folder of a Compose application, whose file does not write to what is mounted at %s: mount it read-only", vm.Name, vm.MountPath)
}

// fullName returns the name with which containerd can mount an image. containerd finds an image by
// its ID only if it was pulled, and by name only if the name is complete.
func fullName(img *runtimeapi.Image) string {
	for _, names := range [][]string{img.RepoTags, img.RepoDigests} {
		if len(names) > 0 {
			return names[0]
		}
	}
	return img.Id
}

// RecursiveReadOnly reports whether a mount is read-only including all submounts. It returns an
// error if the mount requires this but does not allow it, or if the runtime does not support it.
func RecursiveReadOnly(vm *corev1.VolumeMount, f Features) (bool, error) {
	mode := ptr.Deref(vm.RecursiveReadOnly, corev1.RecursiveReadOnlyDisabled)
	switch {
	case mode == corev1.RecursiveReadOnlyDisabled:
		return false, nil
	case !vm.ReadOnly:
		return false, fmt.Errorf("volume %q requested recursive read-only mode, but it is not read-only", vm.Name)
	case vm.MountPropagation != nil && *vm.MountPropagation != corev1.MountPropagationNone:
		return false, fmt.Errorf("volume %q requested recursive read-only mode, but it is not compatible with propagation %q", vm.Name, *vm.MountPropagation)
	case mode == corev1.RecursiveReadOnlyEnabled && !f.RecursiveReadOnly:
		return false, fmt.Errorf("volume %q requested recursive read-only mode, but it is not supported by the runtime", vm.Name)
	}
	return f.RecursiveReadOnly, nil
}

// expandSubPath expands the mount's subPathExpr. It returns an error if a variable is not set,
// because the volume's root might be mounted instead.
func expandSubPath(vm *corev1.VolumeMount, env *environment) (string, error) {
	var missing string
	sub, err := Expand(vm.SubPathExpr, unix.PathMax, func(name string) (string, bool) {
		v, ok := env.lookup(name)
		if !ok || v == "" {
			missing = name
		}
		return v, ok
	})
	if err != nil {
		return "", fmt.Errorf("subPathExpr of volume %q exceeds the path limit of %d bytes", vm.Name, unix.PathMax)
	}
	if missing != "" {
		return "", fmt.Errorf("missing value for %q", missing)
	}
	return sub, nil
}

func propagation(p *corev1.MountPropagationMode) runtimeapi.MountPropagation {
	if p != nil {
		switch *p {
		case corev1.MountPropagationHostToContainer:
			return runtimeapi.MountPropagation_PROPAGATION_HOST_TO_CONTAINER
		case corev1.MountPropagationBidirectional:
			return runtimeapi.MountPropagation_PROPAGATION_BIDIRECTIONAL
		}
	}
	return runtimeapi.MountPropagation_PROPAGATION_PRIVATE
}

// terminationLog creates an empty file for the container's termination message.
func (n *Node) terminationLog(pod *corev1.Pod, c *corev1.Container) (*runtimeapi.Mount, error) {
	dir := filepath.Join(n.PodDir(pod.UID), "containers", c.Name)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, fmt.Errorf("create container directory: %w", err)
	}
	name := filepath.Join(dir, rand.String(8))
	f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o666)
	if err != nil {
		return nil, fmt.Errorf("make the container's termination log: %w", err)
	}
	defer f.Close()
	// The container may run as any user, so the umask must not restrict the mode.
	if err := f.Chmod(0o666); err != nil {
		return nil, fmt.Errorf("make the container's termination log: %w", err)
	}
	return &runtimeapi.Mount{HostPath: name, ContainerPath: c.TerminationMessagePath}, nil
}
