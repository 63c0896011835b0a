package container

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	pluginapi "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"
)

// Volume is the location of a pod's volume on the node.
type Volume struct {
	Path string
	// ReadOnly is true if the volume can only be mounted read-only.
	ReadOnly bool
	// NoLinks is true if neither Path nor a subPath may lead through symbolic links, which containers can make
	// at any time. Such a volume is only mounted through Volumes.SubPath.
	NoLinks bool
	// IsOfNode is true for any path that a user has named. A subPath of it may lead into a tree of other containers.
	IsOfNode bool
	// Writable is the volume's compose.WritableAnnotation.
	Writable string
	// Image, if set, is the image that the runtime mounts. Path is then unused.
	Image *runtimeapi.ImageSpec
	// Device, if set, is the path of a block device. Path is then unused.
	Device string
	// Group, if set, is a supplemental group for all containers of the pod.
	Group *int64
}

// Features are the optional features of a runtime handler.
type Features struct {
	// RecursiveReadOnly is support for mounts that are read-only including all submounts
	// (KEP-3857).
	RecursiveReadOnly bool
	// UserNamespaces is support for mapping a pod's users to other users on the node (KEP-127).
	UserNamespaces bool
	// MergesGroups is true for a runtime that ignores the supplementalGroupsPolicy Strict (KEP-3619).
	MergesGroups bool
}

// Volumes locates a pod's volumes on the node.
type Volumes interface {
	// Volume returns a volume of the pod that is set up.
	Volume(pod *corev1.Pod, name string) (Volume, error)
	// SubPath returns a path that stays bound to the file or directory sub of a volume, whatever
	// the pod does to the volume in the meantime. If sub does not exist, it is created as a
	// directory.
	SubPath(pod *corev1.Pod, volume Volume, name, container string, index int, sub string) (string, error)
}

// Request specifies the container to configure.
type Request struct {
	Pod       *corev1.Pod
	Container *corev1.Container
	// Restarts is the number of previous restarts.
	Restarts int
	// PodIPs are the sandbox's addresses, or the node's for a pod on the host network.
	PodIPs []string
	// Image is the container's image in the runtime. Images are the images of the pod's image
	// volumes, by volume name.
	Image  *runtimeapi.Image
	Images map[string]*runtimeapi.Image
	// ImageVolumes are the paths of the VOLUMEs of Image, if the container's options ask for them.
	ImageVolumes []string
	// TargetID is the ID of the container whose process namespace an ephemeral container joins.
	TargetID string
	// RuntimeHandler is the pod's runtime handler, and Features are its features.
	RuntimeHandler string
	Features       Features
	Volumes        Volumes
	// Devices is what the container needs to use the devices that device plugins have allocated to it, nil if
	// there are none.
	Devices *pluginapi.ContainerAllocateResponse
	// ClaimedDevices are the CDI devices of the container's ResourceClaims.
	ClaimedDevices []string
}

// ContainerConfig returns a container's configuration.
func (n *Node) ContainerConfig(ctx context.Context, r Request) (*runtimeapi.ContainerConfig, error) {
	r, options, err := withOptions(r)
	if err != nil {
		return nil, err
	}
	pod, c := r.Pod, r.Container
	uid, username := imageUser(r.Image)
	if err := checkNonRoot(pod, c, uid, username); err != nil {
		return nil, err
	}
	env, err := n.env(ctx, r)
	if err != nil {
		return nil, err
	}
	command, err := ExpandCommand(c.Command, env.lookup)
	if err != nil {
		return nil, err
	}
	args, err := ExpandCommand(c.Args, env.lookup)
	if err != nil {
		return nil, err
	}
	if err := n.charge(r, env, command, args); err != nil {
		return nil, err
	}
	mounts, err := n.mounts(r, env)
	if err != nil {
		return nil, err
	}
	devices, err := devices(r)
	if err != nil {
		return nil, err
	}
	sc, err := n.security(pod, c, uid, username)
	if err != nil {
		return nil, err
	}
	sc.SupplementalGroups = withVolumeGroups(sc.SupplementalGroups, r)
	if err := n.mapUsers(pod, sc, mounts, r.Features); err != nil {
		return nil, err
	}
	if r.TargetID != "" && sc.NamespaceOptions.Pid == runtimeapi.NamespaceMode_CONTAINER {
		sc.NamespaceOptions.Pid = runtimeapi.NamespaceMode_TARGET
		sc.NamespaceOptions.TargetId = r.TargetID
	}
	cfg := &runtimeapi.ContainerConfig{
		Metadata:    &runtimeapi.ContainerMetadata{Name: c.Name, Attempt: uint32(r.Restarts)},
		Image:       &runtimeapi.ImageSpec{Image: r.Image.GetId(), UserSpecifiedImage: c.Image, RuntimeHandler: r.RuntimeHandler},
		Command:     command,
		Args:        args,
		WorkingDir:  c.WorkingDir,
		Envs:        env.cri(),
		Mounts:      mounts,
		Devices:     devices,
		CDIDevices:  cdiDevices(r),
		Labels:      containerLabels(pod, c.Name),
		Annotations: containerAnnotations(r),
		LogPath:     LogPath(c.Name, r.Restarts),
		Stdin:       c.Stdin,
		StdinOnce:   c.StdinOnce,
		Tty:         c.TTY,
		Linux:       &runtimeapi.LinuxContainerConfig{Resources: n.resources(pod, c), SecurityContext: sc},
	}
	set := n.cpuset(pod, c)
	cfg.Linux.Resources.CpusetCpus, cfg.Linux.Resources.CpusetMems = set.CPUs, set.Mems
	if c.Lifecycle != nil && c.Lifecycle.StopSignal != nil {
		cfg.StopSignal = stopSignal(string(*c.Lifecycle.StopSignal))
	}
	if err := applyOptions(r, options, cfg); err != nil {
		return nil, err
	}
	// The runtime does not create the container's log directory.
	if err := os.MkdirAll(filepath.Join(n.PodLogDir(pod), c.Name), 0o755); err != nil {
		return nil, fmt.Errorf("create log directory for container %s failed: %w", c.Name, err)
	}
	return cfg, nil
}
