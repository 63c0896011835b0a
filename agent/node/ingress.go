package node

import (
	"context"
	"strconv"
	"strings"

	"k8s.io/client-go/tools/cache"

	"skiff/internal/informers"
	"skiff/internal/ingressconfig"
	"skiff/proxy/ingress"
	"skiff/proxy/netpol"
)

// Saved keeps what the node needs for a start without a server, in addition to the objects of its informers.
type Saved interface {
	netpol.Saved
	// IngressSecrets and ForgetIngressSecrets are for ingress.Config.
	IngressSecrets() cache.SharedIndexInformer
	ForgetIngressSecrets()
}

func (n *Node) newIngress(factory informers.Factory) *ingress.Proxy {
	cfg := ingress.Config{
		NodeName: n.cfg.Kubelet.NodeName, EndpointSlices: factory.EndpointSlices().Informer(), ServiceCIDRs: n.cfg.Proxy.ServiceCIDRs, Logger: n.cfg.Logger,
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
