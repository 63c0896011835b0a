package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/container"
	"skiff/internal/kube/informers"
	"skiff/internal/protocol/networkpolicy"
	"skiff/proxy/netpol"
	"skiff/runtime/cri"
)

func (n *Node) newEnforcer(factory informers.Factory) *netpol.Enforcer {
	return netpol.New(netpol.Config{
		NodeName: n.cfg.Kubelet.NodeName, Client: n.deps.Client.CoreV1().RESTClient(), Pods: factory.Pods().Lister(), Saved: n.cfg.Saved, Logger: n.cfg.Logger,
		Warn: func(p *networkpolicy.Policy, reason, message string) {
			n.warn(&corev1.ObjectReference{APIVersion: "networking.k8s.io/v1", Kind: p.Kind, Namespace: p.Namespace, Name: p.Name, UID: p.UID}, reason, message)
		},
	})
}

// policyRuntime creates containers only in sandboxes whose network policies are in force. A sandbox itself neither sends
// packets nor listens.
type policyRuntime struct {
	cri.Runtime
	enforcer *netpol.Enforcer
}

// CreateContainer implements cri.Runtime.
func (r policyRuntime) CreateContainer(ctx context.Context, req *runtimeapi.CreateContainerRequest) (*runtimeapi.CreateContainerResponse, error) {
	s, err := r.sandbox(ctx, req.PodSandboxId)
	if err == nil && len(s.IPs) > 0 {
		err = r.enforcer.Protect(ctx, s)
	}
	if err != nil {
		return nil, err
	}
	return r.Runtime.CreateContainer(ctx, req)
}

// StopPodSandbox implements cri.Runtime.
func (r policyRuntime) StopPodSandbox(ctx context.Context, req *runtimeapi.StopPodSandboxRequest) (*runtimeapi.StopPodSandboxResponse, error) {
	resp, err := r.Runtime.StopPodSandbox(ctx, req)
	if err == nil {
		r.enforcer.Release(req.PodSandboxId)
	}
	return resp, err
}

// RemovePodSandbox implements cri.Runtime.
func (r policyRuntime) RemovePodSandbox(ctx context.Context, req *runtimeapi.RemovePodSandboxRequest) (*runtimeapi.RemovePodSandboxResponse, error) {
	resp, err := r.Runtime.RemovePodSandbox(ctx, req)
	if err == nil {
		r.enforcer.Release(req.PodSandboxId)
	}
	return resp, err
}

// sandbox returns no addresses for a sandbox on the host network.
func (r policyRuntime) sandbox(ctx context.Context, id string) (netpol.Sandbox, error) {
	resp, err := r.PodSandboxStatus(ctx, &runtimeapi.PodSandboxStatusRequest{PodSandboxId: id})
	if err != nil {
		return netpol.Sandbox{}, err
	}
	st, meta := resp.GetStatus(), resp.GetStatus().GetMetadata()
	s := netpol.Sandbox{ID: id, Namespace: meta.GetNamespace(), Name: meta.GetName(), UID: types.UID(meta.GetUid()), Labels: maps.Clone(st.GetLabels())}
	for _, added := range []string{container.LabelPodName, container.LabelPodNamespace, container.LabelPodUID} {
		delete(s.Labels, added)
	}
	if st.GetLinux().GetNamespaces().GetOptions().GetNetwork() == runtimeapi.NamespaceMode_NODE {
		return s, nil
	}
	for _, ip := range append([]*runtimeapi.PodIP{{Ip: st.GetNetwork().GetIp()}}, st.GetNetwork().GetAdditionalIps()...) {
		if a, err := netip.ParseAddr(ip.Ip); err == nil {
			s.IPs = append(s.IPs, a.Unmap())
		}
	}
	return s, nil
}

// sandboxes returns those with addresses. The ready ones are last, because others may report addresses that they have lost.
func (r policyRuntime) sandboxes(ctx context.Context) (list []netpol.Sandbox, err error) {
	resp, err := r.ListPodSandbox(ctx, &runtimeapi.ListPodSandboxRequest{})
	if err != nil {
		return nil, fmt.Errorf("list sandboxes: %w", err)
	}
	items := slices.SortedFunc(slices.Values(resp.Items), func(a, b *runtimeapi.PodSandbox) int {
		return cmp.Or(cmp.Compare(b.State, a.State), cmp.Compare(a.CreatedAt, b.CreatedAt)) // SANDBOX_READY is 0
	})
	for _, item := range items {
		s, err := r.sandbox(ctx, item.Id)
		if err != nil && status.Code(err) != codes.NotFound {
			return nil, fmt.Errorf("get the status of sandbox %s: %w", item.Id, err)
		}
		if len(s.IPs) > 0 {
			list = append(list, s)
		}
	}
	return list, nil
}
