package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apiserver/pkg/authentication/authenticator"

	"skiff/agent/node"
	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
	"skiff/internal/protocol/handover"
	"skiff/internal/protocol/health"
	"skiff/server/auth/authn"
	"skiff/server/auth/authn/token"
	"skiff/server/auth/authz"
	"skiff/server/auth/credentials"
	"skiff/server/backup"
	"skiff/server/cluster/carotation"
	"skiff/server/cluster/join"
	"skiff/server/controllers/csrapproving"
	"skiff/server/dashboard"
	"skiff/server/history"
	"skiff/server/manifests/application"
)

// makeCredentials creates this server's certificates, the issuer of tokens, and what decides on both.
func (cp *controlPlane) makeCredentials() (err error) {
	cfg, p := cp.cfg, cp.state.PKI
	cp.guard = &credentials.Guard{PKI: p, IsServer: cp.state.Store.IsServer}
	// When the key that is recorded for a node changes, connections that use the old one are closed.
	cp.guard.NodeKeys, err = csrapproving.NewKeyring(cp.admin, func(user string) { cp.api.Disconnect(context.Background(), user, cp.guard.NodeKeys.Revoked) })
	if err != nil {
		return err
	}
	keys := p.AccountKeys()
	cp.guard.Issuer, err = token.NewIssuer(token.Config{
		Issuers: cfg.Authentication.ServiceAccountIssuers(cfg.ClusterDomain), Key: keys.Sign, OldKeys: keys.Others, MaxExpiration: cfg.Authentication.MaxTokenExpiration,
	})
	if err != nil {
		return err
	}
	if cp.clientCertificate, err = p.Certificate(pki.APIServerKubeletClient()); err != nil {
		return err
	}
	if cp.serving, err = p.Certificate(pki.APIServer(cp.state.ServingNames())); err != nil {
		return err
	}
	cp.guard.Rotation = carotation.New(carotation.Config{
		Store: cp.state.Store, PKI: cp.state.PKI, Server: cp.cfg.NodeName, Names: cp.serving.Names, Settings: cp.cfg.SharedFingerprints(),
		Members: cp.state.Members, Nodes: cp.nodesAuthorities, Changed: cp.caRotated,
		EndTokens:   func(ctx context.Context) error { return credentials.EndTokens(ctx, cp.admin, cp.state.Store) },
		Passphrases: cp.cfg.Backup.Fingerprints, Leaving: cp.leaveKeys, Logger: slog.Default(),
	})
	return nil
}

// makeAuthentication creates what identifies clients. joining accepts join tokens.
func (cp *controlPlane) makeAuthentication(joining authenticator.Token) (err error) {
	cfg, p := cp.cfg, cp.state.PKI
	if cp.external, err = cp.cfg.Authentication.External(cfg.ClusterDomain, cp.guard.Issuer); err != nil {
		return err
	}
	accounts := cp.guard.Issuer.Verifier(token.CachedGetter{
		ServiceAccounts: cp.informers.ServiceAccounts().Lister(), Pods: cp.informers.Pods().Lister(), Nodes: cp.informers.Nodes().Lister(), Client: cp.admin,
	})
	cp.users = authn.New(authn.Config{
		ClientCA: p.Client.Pool, Revoked: cp.guard.Revoked, KnownNode: cp.guard.IsKnownNode, FrontProxyCA: p.FrontProxy.Pool, Audiences: cp.guard.Issuer.Audiences(),
		CertificateProofs: !cfg.Disabled.Dashboard, Anonymous: true, AnonymousPaths: cp.external.AnonymousPaths,
		// External authenticators come last, because they may be slow.
		Tokens: append([]authenticator.Token{cp.guard.UnlessLocked(accounts), cp.guard.UnlessLocked(joining)}, cp.external.Tokens...),
	})
	return nil
}

// authorizer returns what decides about all requests.
func (cp *controlPlane) authorizer() (*authz.Authorizer, error) {
	webhooks, err := cp.cfg.Authorization.Webhooks()
	if err != nil {
		return nil, err
	}
	return authz.New(authz.Config{
		Webhooks:  webhooks,
		Informers: cp.informers, Client: cp.admin, AlwaysAllowPaths: []string{
			"/healthz", "/livez", "/readyz", join.AuthoritiesPath, join.ServersPath, handover.BoxPath,
			// These ask what the user may see.
			dashboard.HistoryPath, dashboard.SearchPath, health.Path, health.BoxPath, history.Path, history.UsagePath, application.PastedPath,
		},
	})
}

// makeKubeconfig creates the administrator's kubeconfig without writing it yet.
func (cp *controlPlane) makeKubeconfig() error {
	if cp.cfg.WriteKubeconfig == "" {
		return nil
	}
	admin, err := cp.state.PKI.Certificate(pki.Admin())
	if err != nil {
		return err
	}
	cp.kubeconfig = cp.state.PKI.KubeconfigFile(cp.cfg.WriteKubeconfig, cp.url, admin)
	return nil
}

// loadCAs applies a CA rotation that has happened while this server was down.
func (cp *controlPlane) loadCAs(ctx context.Context) error {
	if err := cp.guard.Rotation.Apply(ctx); err != nil {
		return fmt.Errorf("load the cluster's CAs: %w", err)
	}
	return nil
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

// caRotated updates the components that do not reload the CAs themselves.
func (cp *controlPlane) caRotated(phase carotation.Phase) {
	if phase == carotation.Locking {
		// This comes first, so that no request that was authenticated with the old keys gets a token of the new one.
		cp.api.DisconnectAll()
		cp.state.Network.CloseUntrusted()
	}
	keys := cp.state.PKI.AccountKeys()
	err := cp.guard.Issuer.SetKeys(keys.Sign, keys.Others)
	if err == nil {
		err = cp.state.Token.Refresh()
	}
	if err != nil {
		slog.Error("cannot apply the new CAs to all components, restart skiff", "err", err)
	}
	cp.state.Addresses.Notify()
	select {
	case cp.caChanged <- struct{}{}:
	default: // a restart is already pending
	}
	if phase == carotation.Retired {
		cp.api.Disconnect(context.Background(), "", cp.guard.CheckTrusted)
		cp.state.Network.CloseUntrusted()
	}
	if cp.node != nil && (phase == carotation.Retired || phase == carotation.Locking) {
		cp.node.TrustChanged()
	}
}

// leaveKeys is called before this server gets new keys after a theft, and again if it crashes in between.
func (cp *controlPlane) leaveKeys() error {
	if err := errors.Join(backup.KeepPassphrase(cp.cfg.DataDir), node.DiscardKeys(cp.cfg.DataDir)); err != nil {
		return err
	}
	if cp.node != nil {
		cp.node.ReloadOverlayKey()
	}
	return nil
}

// disconnectReplacedAgents closes the connections of an agent when a server joins with its name, until ctx ends.
func (cp *controlPlane) disconnectReplacedAgents(ctx context.Context) error {
	for serversChanged := cp.state.Addresses.Subscribe(); ; {
		cp.api.Disconnect(ctx, "", cp.guard.RefuseServerName)
		select {
		case <-serversChanged:
		case <-ctx.Done():
			return nil
		}
	}
}

// publishToken keeps the join token for agents in the cluster, until ctx ends.
func (cp *controlPlane) publishToken(ctx context.Context) {
	published := false
	select {
	case <-cp.begun:
		published = true
	default: // another server leads, or there is no leader
	}
	cp.state.Token.Run(ctx, cp.admin, published)
}
