package server

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strconv"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"

	"skiff/agent/kubelet"
	"skiff/agent/node"
	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/internal/pki"
	"skiff/internal/programs"
	"skiff/internal/protocol/clusterinfo"
	"skiff/internal/protocol/health"
	"skiff/internal/protocol/volumedata"
	"skiff/server/backup"
	"skiff/server/backup/volumerepo"
	"skiff/server/cluster/join"
	"skiff/server/cluster/membership"
	"skiff/server/cluster/nodeconn"
	"skiff/server/registry"
)

// makeCluster creates what connects this server to the nodes, manages the other servers, and backs up the cluster.
func (cp *controlPlane) makeCluster() (err error) {
	cfg := nodeconn.Config{
		Nodes: cp.informers.Nodes().Lister(), PKI: cp.state.PKI, Identity: cp.clientCertificate, Tunnels: cp.tunnels, IsServer: cp.state.Store.IsServer,
		OtherPodNetwork: cp.cfg.Disabled.PodNetwork,
	}
	if !cp.cfg.DisableAgent {
		cfg.LocalNode = cp.cfg.NodeName
		cfg.DialLocalNode = func(ctx context.Context) (net.Conn, error) { return cp.node.DialAPI(ctx) }
	}
	cp.nodes = nodeconn.New(cfg)
	cp.services = &nodeconn.ServiceDialer{
		Nodes: cp.nodes, Services: cp.informers.Services().Lister(), Endpoints: cp.informers.EndpointSlices().Lister(), Pods: cp.informers.Pods().Lister(),
	}
	cp.members = &membership.Nodes{
		Client: cp.admin, Lister: cp.informers.Nodes().Lister(), Keys: cp.guard.NodeKeys, Rotation: cp.guard.Rotation, IsServer: cp.state.Store.IsServer,
		Manifests: cp.files, Encryption: cp.state.Keys,
	}
	cp.backup = &backup.Server{
		Node: cp.cfg.NodeName, DataDir: cp.cfg.DataDir, Address: cp.state.Addresses.HostPort, ConfigFile: cp.cfg.ConfigFile, Options: cp.cfg.Backup,
		PKI: cp.state.PKI, Store: cp.state.Store, Common: func() any { return cp.common() }, Check: cp.guard.Rotation.CheckNotReplacing,
		Records: cp.state.Keys.Store(), IsServer: cp.state.Store.IsServer, Nodes: volumedata.Client{Nodes: cp.nodes},
		Saved: func(ctx context.Context, location string) {
			cp.record(ctx, "Backup", health.Node(cp.cfg.NodeName), cp.cfg.NodeName+" backed up the cluster to "+location)
		},
	}
	cp.repositories = &volumerepo.Service{Server: cp.backup, Program: programs.OnDemand(cp.cfg.DataDir, programs.Backup), Quotas: cp.informers.ResourceQuotas().Lister()}
	if cp.backups, err = cp.backup.Scheduler(); err != nil {
		return err
	}
	return cp.ranges.Follow(func(added []netip.Prefix) {
		if cp.node != nil { // agents get them with the cluster information
			cp.node.SetAddedServiceCIDRs(added)
		}
	})
}

// clusterInfo returns the cluster information that is published to nodes.
func (cp *controlPlane) clusterInfo() clusterinfo.Info {
	info := cp.cfg.ClusterInfo()
	info.AddedServiceCIDRs = cp.ranges.Added()
	for _, at := range cp.state.Servers() {
		info.Servers = append(info.Servers, "https://"+at)
	}
	p := cp.state.PKI
	info.ClientCA, info.ServerCA, info.KubeletCA = p.Client.PEM(), p.Server.PEM(), p.Kubelet.PEM()
	if g := cp.guard.Rotation.Generation(); g > 0 { // the first generation has no name
		info.Authorities = strconv.FormatInt(g, 10)
	}
	return info
}

// common returns the settings that all servers of the cluster share.
func (cp *controlPlane) common() join.ServerJoinResponse {
	return join.ServerJoinResponse{
		Store: cp.state.Store.Cluster(), Etcd: cp.cfg.UsesEtcd(), Cluster: cp.clusterInfo().ConfigMap().Data,
		NotReadySeconds: cp.cfg.NodeLoss.NotReady, UnreachableSeconds: cp.cfg.NodeLoss.Unreachable,
		ExternalIPCIDRs: cp.cfg.ExternalIPCIDRs, Settings: cp.cfg.SharedSettings(),
	}
}

// followAddresses notices when the addresses of the box change, until ctx ends.
func (cp *controlPlane) followAddresses(ctx context.Context) error {
	return cp.state.Addresses.Run(ctx, cp.addressChanged)
}

// addressChanged passes the new addresses to the components that do not look them up themselves.
func (cp *controlPlane) addressChanged(ips []netip.Addr) error {
	cp.state.Store.AddressChanged()
	errs := []error{cp.serving.SetNames(cp.state.ServingNames().Names())}
	cp.guard.Rotation.Trigger()
	if cp.node != nil {
		errs = append(errs,
			cp.kubelet.SetNames(pki.KubeletServing(cp.cfg.NodeName, ips).Names),
			cp.node.SetNodeIPs(ips))
	}
	if cp.kubeconfig != nil {
		errs = append(errs, cp.kubeconfig.Write())
	}
	return errors.Join(errs...)
}

// makeNode creates this server's node, unless it is disabled.
func (cp *controlPlane) makeNode() error {
	cfg := cp.cfg
	if cfg.DisableAgent {
		return nil
	}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		cp.api.ServeHTTP(w, r.WithContext(registry.WithOwnNode(r.Context())))
	})
	own := apiclient.AsProgram("kubelet", apiclient.InProcess(handler, as("system:node:"+cfg.NodeName, user.NodesGroup)))
	clientset, err := kubernetes.NewForConfig(own)
	if err != nil {
		return err
	}
	if cp.kubelet, err = cp.state.PKI.Certificate(pki.KubeletServing(cfg.NodeName, cp.state.Addresses.Get())); err != nil {
		return err
	}
	conf := cfg.NodeConfig(cp.state.Addresses.Get())
	if !conf.Proxy.DisableDNS {
		// Use the server's own client: the node's permissions do not exist right after the start.
		cp.dnsConfig = informers.NewConfigMap(cp.admin, clusterinfo.Namespace, clusterinfo.DNSName)
		conf.Proxy.DNSConfig = cp.dnsConfig
	}
	cp.node, err = node.New(conf, kubelet.Deps{
		Client:        clientset,
		Recorder:      cp.events.NewNodeRecorder(identity.New("system:node:"+cfg.NodeName, user.NodesGroup), "kubelet", cfg.NodeName),
		Certificate:   cp.kubelet.GetCertificate,
		ClientCAs:     cp.state.PKI.Client.Pool,
		ImageRelay:    own.Transport,
		ImageFallback: func() bool { return cfg.ClusterInfo().ImageFallback },
	}, cp.informers)
	cfg.Vitals.Checks = append(cfg.Vitals.Checks, cp.node.BalancerProblems, cp.node.SyncMetricsPorts)
	return err
}

func (cp *controlPlane) runNode(ctx context.Context) error {
	return cp.node.Run(ctx, cp.state.Runtime, func() { close(cp.nodeReady) })
}

func (cp *controlPlane) watchDNSConfig(ctx context.Context) { cp.dnsConfig.RunWithContext(ctx) }
