package server

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/netip"
	"time"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
	"skiff/server/cluster/carotation"
	"skiff/server/cluster/join"
)

// membersOf returns a function that reports for each server of the store whether it is reachable.
func membersOf(s datastore) func(context.Context) map[string]bool {
	return func(ctx context.Context) map[string]bool {
		members := map[string]bool{}
		for _, server := range s.Servers(ctx) {
			members[server.ID] = server.Reachable
		}
		return members
	}
}

// makeCARotation creates the manager that follows CA rotations on this server.
func (cp *controlPlane) makeCARotation() {
	cp.caChanged = make(chan struct{}, 1)
	cp.caRotation = carotation.New(carotation.Config{
		Store: cp.state.store, PKI: cp.state.pki, Server: cp.cfg.NodeName, Names: cp.serving.Names, Settings: cp.cfg.sharedFingerprints(),
		Members: membersOf(cp.state.store), Nodes: cp.nodesAuthorities, Changed: cp.caRotated,
		EndTokens:   func(ctx context.Context) error { return cp.endTokens(ctx, cp.admin) },
		Passphrases: cp.cfg.Backup.Fingerprints, Leaving: cp.leaveKeys, Logger: slog.Default(),
	})
}

// nodesAuthorities returns the CA generation that each node reports.
func (cp *controlPlane) nodesAuthorities() map[string]string {
	all := map[string]string{}
	nodes, err := cp.informers.Nodes().Lister().List(labels.Everything())
	if err != nil {
		return all // a lister reads from a cache and does not fail
	}
	for _, n := range nodes {
		all[n.Name] = n.Annotations[clusterinfo.AuthoritiesAnnotation]
	}
	return all
}

// errCAChanged ends the leader's work so that it starts again with the new CAs.
var errCAChanged = errors.New("the cluster's CAs have changed")

// caRotated updates the components that do not reload the CAs themselves.
func (cp *controlPlane) caRotated(phase carotation.Phase) {
	if phase == carotation.Locking {
		// This comes first, so that no request that was authenticated with the old keys gets a token of the new one.
		cp.api.DisconnectAll()
		cp.state.network.CloseUntrusted()
	}
	keys := cp.state.pki.AccountKeys()
	err := cp.issuer.SetKeys(keys.Sign, keys.Others)
	if err == nil {
		err = cp.state.token.Refresh()
	}
	if err != nil {
		slog.Error("cannot apply the new CAs to all components, restart skiff", "err", err)
	}
	cp.addrs.Notify()
	select {
	case cp.caChanged <- struct{}{}:
	default: // a restart is already pending
	}
	if phase == carotation.Retired {
		cp.api.Disconnect(context.Background(), "", cp.checkTrusted)
		cp.state.network.CloseUntrusted()
	}
	if cp.node != nil && (phase == carotation.Retired || phase == carotation.Locking) {
		cp.node.TrustChanged()
	}
}

// endTokens deletes all join tokens, because anybody who had access to a server's disk may know
// them.
func (cp *controlPlane) endTokens(ctx context.Context, client kubernetes.Interface) error {
	if err := join.DeleteAgentTokens(ctx, client); err != nil {
		return err
	}
	return (&join.ServerTokens{Store: cp.state.store, Now: time.Now}).DeleteAll(ctx)
}

// checkTrusted returns an error if none of the current CAs signed the client certificate.
func (cp *controlPlane) checkTrusted(_ context.Context, c *x509.Certificate) (err error) {
	for _, a := range []*pki.Authority{cp.state.pki.Client, cp.state.pki.FrontProxy} {
		if _, err = c.Verify(x509.VerifyOptions{Roots: a.Pool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err == nil {
			return nil
		}
	}
	return err
}

// awaitCAChange returns errCAChanged if the CAs change before ctx ends.
func (cp *controlPlane) awaitCAChange(ctx context.Context) error {
	select {
	case <-cp.caChanged:
		return errCAChanged
	case <-ctx.Done():
		return nil
	}
}

// serverNames returns the names and addresses of all servers.
func (cp *controlPlane) serverNames(ctx context.Context) (pki.Names, error) {
	names, err := cp.caRotation.ServerNames(ctx, cp.state.store.IsServer)
	for _, server := range cp.state.store.Reachable() { // servers of earlier versions publish nothing but their address
		if at, err := netip.ParseAddrPort(server); err == nil {
			names.IPs = append(names.IPs, at.Addr())
		}
	}
	return names, err
}
