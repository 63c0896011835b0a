package server

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/internal/kube/workload"
	"skiff/internal/network/tlsconfig"
	"skiff/internal/protocol/health"
	"skiff/server/cluster/membership"
	"skiff/server/history"
	"skiff/server/manifests"
	"skiff/server/notify"
	"skiff/server/problems"
	"skiff/server/registry"
)

// makeHealth creates the problem engine, the history and the notifications.
func (cp *controlPlane) makeHealth(rights authorizer.UnconditionalAuthorizer) {
	s, box := cp.state, cp.cfg.Vitals
	cp.notifications = &notify.Service{
		Cluster: s.PKI.ID()[:8], Server: cp.cfg.NodeName, Options: cp.cfg.Notify, Store: s.Keys.Store(), IsServer: s.Store.IsServer,
	}
	cp.history = history.NewJournal(history.Config{
		Store: s.Keys.Store(), Raw: s.Store, Authorizer: rights, Request: cp.nodes.Request,
		Namespaces: cp.informers.Namespaces().Lister(), Nodes: cp.informers.Nodes().Lister(), Pods: cp.informers.Pods().Lister(),
		Lookup: func(ctx context.Context) workload.Lookup { return cp.problems.Lookup(ctx) },
	})
	cp.problems = problems.New(problems.Config{
		Self: cp.cfg.NodeName, Box: box.Box, Servers: s.Store.Servers, Connected: cp.tunnels.Nodes,
		Peers: &http.Transport{DialTLSContext: cp.dialPeer, IdleConnTimeout: time.Minute},
		Store: s.Keys.Store(), Raw: s.Store, Registry: func() *registry.Registry { return cp.api.Registry() }, Informers: cp.informers,
		RouteWarnings: cp.routeWarnings.List, NameWarnings: cp.nameWarnings.List, Authorizer: rights, Record: cp.history.Record,
		OtherPolicyEngine: cp.cfg.Disabled.NetworkPolicy,
		Checks: []*problems.Check{
			{What: "volumes", Keys: []string{"persistentvolumes/", "persistentvolumeclaims/", "nodes/"}, Run: cp.volumeAdmin().Check},
			{What: "manifests", Keys: []string{manifests.ProblemsKey}, Run: cp.files.Check},
			{What: "certificates and settings", Run: cp.guard.Rotation.Check},
			{What: "notifications", Run: cp.notifications.Check},
		},
	})
	box.Checks = append(box.Checks, cp.guard.Rotation.Problems, cp.backups.Problems, cp.webhooks.Problems, cp.history.Problems,
		func(context.Context) []health.Problem { return cp.node.Problems() })
}

// dialPeer connects to the API of another server.
func (cp *controlPlane) dialPeer(ctx context.Context, network, address string) (net.Conn, error) {
	return (&tls.Dialer{NetDialer: &net.Dialer{Timeout: 2 * time.Second}, Config: &tls.Config{
		MinVersion: tls.VersionTLS12, RootCAs: cp.state.PKI.Server.Pool(), ServerName: "kubernetes.default.svc", GetClientCertificate: cp.clientCertificate.GetClientCertificate,
		CurvePreferences: tlsconfig.ClusterCurves,
	}}).DialContext(ctx, network, address)
}

func (cp *controlPlane) reportBox(ctx context.Context) {
	cp.cfg.Vitals.Run(ctx, problems.Boxes{Store: cp.state.Store, Record: cp.history.Record}.Publisher(cp.cfg.NodeName))
}

func (cp *controlPlane) watchQuorum(ctx context.Context) {
	cp.notifications.Run(ctx, false, cp.problems.WatchQuorum)
}

func (l *leader) watchProblems(ctx context.Context) {
	if len(l.state.Store.Servers(ctx)) > 1 {
		l.record(ctx, "Leader", health.Node(l.cfg.NodeName), "server "+l.cfg.NodeName+" is the leader")
	}
	l.notifications.Run(ctx, true, l.problems.Lead)
}

// record adds something to the history that is no change of an object, with the user of a request.
func (cp *controlPlane) record(ctx context.Context, kind string, about health.Object, text string) {
	cp.history.Record(history.Entry{Type: kind, Object: about, Text: text, User: history.UserOf(ctx)})
}

func (cp *controlPlane) serverRemoved(ctx context.Context, name string) membership.Removal {
	cp.record(ctx, "Node", health.Node(name), "server "+name+" was removed from the cluster")
	return cp.members.Removed(ctx, name)
}
