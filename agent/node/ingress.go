package node

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"skiff/agent/kubelet/cgroup"
	"skiff/internal/kube/informers"
	"skiff/internal/protocol/ingressconfig"
	"skiff/proxy/ingress"
	"skiff/proxy/ingress/fence"
	"skiff/proxy/netpol"
	"skiff/runtime/instance"
)

// Saved keeps what the node needs for a start without a server, in addition to the objects of its informers.
type Saved interface {
	netpol.Saved
	// IngressSecrets and ForgetIngressSecrets are for ingress.Config.
	IngressSecrets() cache.SharedIndexInformer
	ForgetIngressSecrets()
}

func (n *Node) newIngress(factory informers.Factory) *ingress.Proxy {
	in, name := instance.Of(n.cfg.DataDir), n.cfg.Kubelet.NodeName
	cfg := ingress.Config{
		NodeName: name, EndpointSlices: factory.EndpointSlices().Informer(), ServiceCIDRs: n.cfg.Proxy.ServiceCIDRs, Logger: n.cfg.Logger,
		Dir: ingressDir(in), Limits: newIngressLimits(in), OnTrial: n.cfg.OnTrial,
		Warn: func(reason, message string) {
			n.warn(&corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: name, UID: types.UID(name)}, reason, message)
		},
		Secrets: func() cache.SharedIndexInformer {
			return informers.New(n.deps.Client, informers.Options{Namespace: ingressconfig.Namespace, FieldSelector: ingressconfig.SecretSelector}).Secrets().Informer()
		},
		ReportUnavailable: func(ctx context.Context, ports []uint16) error {
			if len(ports) == 0 {
				return n.annotate(ctx, ingressconfig.UnavailablePortsAnnotation, nil)
			}
			var texts []string
			for _, port := range ports {
				texts = append(texts, strconv.Itoa(int(port)))
			}
			return n.annotate(ctx, ingressconfig.UnavailablePortsAnnotation, strings.Join(texts, ","))
		},
	}
	if n.cfg.Saved != nil {
		cfg.Secrets, cfg.Forget = n.cfg.Saved.IngressSecrets, n.cfg.Saved.ForgetIngressSecrets
	}
	return ingress.New(cfg)
}

// StopIngress stops the ingress proxy of an instance that runs no node, and removes all that belongs to it.
func StopIngress(in instance.Instance) error {
	return ingress.Stop(ingressDir(in), newIngressLimits(in))
}

// StopLeftoverIngress is for a start without a node. The proxy of an earlier run would serve its old routes for ever.
func StopLeftoverIngress(dataDir string) {
	in := instance.Of(dataDir)
	ingress.StopIfStarted(ingress.Config{Dir: ingressDir(in), Limits: newIngressLimits(in), Logger: slog.Default()})
}

func ingressDir(in instance.Instance) string { return filepath.Join(in.RunDir(), "ingress") }

// ingressLimits implements ingress.Limits.
type ingressLimits struct {
	cgroup.Helper
	table string
}

func newIngressLimits(in instance.Instance) ingressLimits {
	return ingressLimits{cgroup.Helper{Name: in.IngressCgroup()}, in.Table("ingress")}
}

func (l ingressLimits) Apply(pid int, gid uint32, memory int64) error {
	return errors.Join(l.Add(pid, memory), fence.Apply(l.table, gid))
}

func (l ingressLimits) Restore(gid uint32) bool { return fence.Restore(l.table, gid) }

func (l ingressLimits) Remove() error { return errors.Join(l.Helper.Remove(), fence.Remove(l.table)) }
