package containerd

import (
	"context"
	"strings"

	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs/pkg/errgrpc"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/cri"
)

var (
	_ cri.Runtime = (*runtimeService)(nil)
	_ cri.Images  = (*imageService)(nil)
)

// call calls a CRI method and does the work of containerd's gRPC interceptors: it sets the
// namespace and converts errors to gRPC statuses.
func call[Q, R any](ctx context.Context, req *Q, f func(context.Context, *Q) (*R, error)) (*R, error) {
	resp, err := f(namespaces.WithNamespace(ctx, namespace), req)
	return resp, errgrpc.ToGRPC(err)
}

type runtimeService struct{ d *Daemon }

// Events implements cri.Runtime.
func (r *runtimeService) Events(ctx context.Context, subscribed func(), handle func(*runtimeapi.ContainerEventResponse)) error {
	return r.d.events.subscribe(ctx, subscribed, handle)
}

func (r *runtimeService) Version(ctx context.Context, req *runtimeapi.VersionRequest) (*runtimeapi.VersionResponse, error) {
	resp, err := call(ctx, req, r.d.services.cri.Version)
	if resp != nil {
		// containerd appends this if it was built without linker flags.
		resp.RuntimeVersion = strings.TrimSuffix(resp.RuntimeVersion, "+unknown")
	}
	return resp, err
}

func (r *runtimeService) Status(ctx context.Context, req *runtimeapi.StatusRequest) (*runtimeapi.StatusResponse, error) {
	noNetwork := r.d.syncNetwork(ctx)
	resp, err := call(ctx, req, r.d.services.cri.Status)
	reportNetworkError(resp.GetStatus(), noNetwork)
	return resp, err
}

func (r *runtimeService) UpdateRuntimeConfig(ctx context.Context, req *runtimeapi.UpdateRuntimeConfigRequest) (*runtimeapi.UpdateRuntimeConfigResponse, error) {
	return call(ctx, req, r.d.services.cri.UpdateRuntimeConfig)
}

func (r *runtimeService) RunPodSandbox(ctx context.Context, req *runtimeapi.RunPodSandboxRequest) (*runtimeapi.RunPodSandboxResponse, error) {
	if err := r.d.pause.wait(ctx); err != nil {
		return nil, errgrpc.ToGRPC(err)
	}
	if req.Config.GetLinux().GetSecurityContext().GetNamespaceOptions().GetNetwork() != runtimeapi.NamespaceMode_NODE {
		if err := r.d.syncNetwork(ctx); err != nil {
			return nil, errgrpc.ToGRPC(err)
		}
	}
	resp, err := call(ctx, &runtimeapi.RunPodSandboxRequest{Config: sanitizeSandbox(req.Config), RuntimeHandler: req.RuntimeHandler}, r.d.services.cri.RunPodSandbox)
	if err != nil {
		r.d.detachOrphans(context.WithoutCancel(ctx))
		return nil, err
	}
	if s, err := r.d.sandbox(context.WithoutCancel(ctx), resp.PodSandboxId); err == nil {
		_ = r.d.cfg.recordNetNS(s) // the next start tries again, and reports it
	}
	r.d.removeUnusedLayer(namespaces.WithNamespace(ctx, namespace), resp.PodSandboxId)
	r.d.addResolver(context.WithoutCancel(ctx), resp.PodSandboxId, req.Config)
	if r.d.HasOtherNetwork() { // its plugin may keep the address on disk, until the sandbox is stopped
		_ = r.d.metadata.savePods() // CreateContainer tries again, and reports it
	}
	return resp, nil
}

func (r *runtimeService) StopPodSandbox(ctx context.Context, req *runtimeapi.StopPodSandboxRequest) (*runtimeapi.StopPodSandboxResponse, error) {
	defer r.d.cfg.forgetNetNS()
	resp, err := call(ctx, req, r.d.services.cri.StopPodSandbox)
	if err == nil {
		r.d.removeStoppedFiles(namespaces.WithNamespace(ctx, namespace), req.PodSandboxId)
	}
	return resp, err
}

func (r *runtimeService) RemovePodSandbox(ctx context.Context, req *runtimeapi.RemovePodSandboxRequest) (*runtimeapi.RemovePodSandboxResponse, error) {
	defer r.d.cfg.forgetNetNS()
	defer r.d.removeOrphanedVolumes(ctx)
	return call(ctx, req, r.d.services.cri.RemovePodSandbox)
}

func (r *runtimeService) PodSandboxStatus(ctx context.Context, req *runtimeapi.PodSandboxStatusRequest) (*runtimeapi.PodSandboxStatusResponse, error) {
	return call(ctx, req, r.d.services.cri.PodSandboxStatus)
}

func (r *runtimeService) ListPodSandbox(ctx context.Context, req *runtimeapi.ListPodSandboxRequest) (*runtimeapi.ListPodSandboxResponse, error) {
	return call(ctx, req, r.d.services.cri.ListPodSandbox)
}

func (r *runtimeService) CreateContainer(ctx context.Context, req *runtimeapi.CreateContainerRequest) (*runtimeapi.CreateContainerResponse, error) {
	if err := r.d.checkImageSubPaths(namespaces.WithNamespace(ctx, namespace), req.Config.GetMounts()); err != nil {
		return nil, errgrpc.ToGRPC(err)
	}
	r.d.publishFor(ctx, req.Config.GetMounts())
	resp, err := call(ctx, &runtimeapi.CreateContainerRequest{
		PodSandboxId: req.PodSandboxId, Config: req.Config, SandboxConfig: sanitizeSandbox(req.SandboxConfig),
	}, r.d.services.cri.CreateContainer)
	if err == nil && len(req.Config.GetCDIDevices()) > 0 && r.d.cfg.HostPath != nil {
		// After an error, the container stays created, as after a start that was interrupted.
		err = errgrpc.ToGRPC(r.d.locateCDIFiles(namespaces.WithNamespace(ctx, namespace), resp.ContainerId))
	}
	if err == nil {
		err = errgrpc.ToGRPC(r.d.applyOptions(namespaces.WithNamespace(ctx, namespace), resp.ContainerId, req.Config))
	}
	if err == nil { // after a power cut, the kubelet has to know that the container has run
		err = errgrpc.ToGRPC(r.d.metadata.savePods())
	}
	return resp, err
}

func (r *runtimeService) StartContainer(ctx context.Context, req *runtimeapi.StartContainerRequest) (*runtimeapi.StartContainerResponse, error) {
	resp, err := call(ctx, req, r.d.services.cri.StartContainer)
	if err != nil {
		r.d.exits.notify() // CRI reports it as an exit, but without an event
	}
	return resp, err
}

func (r *runtimeService) StopContainer(ctx context.Context, req *runtimeapi.StopContainerRequest) (*runtimeapi.StopContainerResponse, error) {
	return call(ctx, req, r.d.services.cri.StopContainer)
}

func (r *runtimeService) RemoveContainer(ctx context.Context, req *runtimeapi.RemoveContainerRequest) (*runtimeapi.RemoveContainerResponse, error) {
	defer r.d.removeOrphanedVolumes(ctx)
	return call(ctx, req, r.d.services.cri.RemoveContainer)
}

func (r *runtimeService) ContainerStatus(ctx context.Context, req *runtimeapi.ContainerStatusRequest) (*runtimeapi.ContainerStatusResponse, error) {
	resp, err := call(ctx, req, r.d.services.cri.ContainerStatus)
	if st := resp.GetStatus(); st.GetFinishedAt() != 0 && st.StartedAt > st.FinishedAt {
		// containerd records the start time when its call returns. A short program may have exited
		// by then.
		st.StartedAt = st.FinishedAt
	}
	return resp, err
}

func (r *runtimeService) ListContainers(ctx context.Context, req *runtimeapi.ListContainersRequest) (*runtimeapi.ListContainersResponse, error) {
	return call(ctx, req, r.d.services.cri.ListContainers)
}

func (r *runtimeService) UpdateContainerResources(ctx context.Context, req *runtimeapi.UpdateContainerResourcesRequest) (*runtimeapi.UpdateContainerResourcesResponse, error) {
	return call(ctx, req, r.d.services.cri.UpdateContainerResources)
}

func (r *runtimeService) ReopenContainerLog(ctx context.Context, req *runtimeapi.ReopenContainerLogRequest) (*runtimeapi.ReopenContainerLogResponse, error) {
	return call(ctx, req, r.d.services.cri.ReopenContainerLog)
}

func (r *runtimeService) Exec(ctx context.Context, req *runtimeapi.ExecRequest) (*runtimeapi.ExecResponse, error) {
	r.d.cfg.trimRuncLog(req.ContainerId)
	return call(ctx, req, r.d.services.cri.Exec)
}

func (r *runtimeService) PortForward(ctx context.Context, req *runtimeapi.PortForwardRequest) (*runtimeapi.PortForwardResponse, error) {
	return call(ctx, req, r.d.services.cri.PortForward)
}

func (r *runtimeService) ListContainerStats(ctx context.Context, req *runtimeapi.ListContainerStatsRequest) (*runtimeapi.ListContainerStatsResponse, error) {
	resp, err := call(ctx, req, r.d.services.cri.ListContainerStats)
	if req.GetFilter().GetPodSandboxId() != "" { // the kubelet decides whether to evict the pod
		for _, s := range resp.GetStats() {
			r.d.measureLayer(namespaces.WithNamespace(ctx, namespace), s)
		}
	}
	return resp, err
}

func (r *runtimeService) ListPodSandboxStats(ctx context.Context, req *runtimeapi.ListPodSandboxStatsRequest) (*runtimeapi.ListPodSandboxStatsResponse, error) {
	return call(ctx, req, r.d.services.cri.ListPodSandboxStats)
}

type imageService struct{ d *Daemon }

func (i *imageService) ListImages(ctx context.Context, req *runtimeapi.ListImagesRequest) (*runtimeapi.ListImagesResponse, error) {
	return call(ctx, req, i.d.services.cri.ListImages)
}

func (i *imageService) ImageStatus(ctx context.Context, req *runtimeapi.ImageStatusRequest) (*runtimeapi.ImageStatusResponse, error) {
	resp, err := call(ctx, req, i.d.services.cri.ImageStatus)
	if err != nil || resp.Image != nil {
		return resp, err
	}
	if found, err := i.d.nameByDigest(ctx, req.GetImage().GetImage()); err != nil || !found {
		return resp, errgrpc.ToGRPC(err)
	}
	return call(ctx, req, i.d.services.cri.ImageStatus)
}

func (i *imageService) PullImage(ctx context.Context, req *runtimeapi.PullImageRequest) (*runtimeapi.PullImageResponse, error) {
	return call(withPullAuth(ctx, req.GetAuth()), req, i.d.services.cri.PullImage)
}

func (i *imageService) RemoveImage(ctx context.Context, req *runtimeapi.RemoveImageRequest) (*runtimeapi.RemoveImageResponse, error) {
	return call(ctx, req, i.d.services.cri.RemoveImage)
}

func (i *imageService) ImageFsInfo(ctx context.Context, req *runtimeapi.ImageFsInfoRequest) (*runtimeapi.ImageFsInfoResponse, error) {
	return call(ctx, req, i.d.services.cri.ImageFsInfo)
}
