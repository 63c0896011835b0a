package server

import (
	"k8s.io/apiserver/pkg/authentication/authenticator"

	"skiff/server/auth/authn"
	"skiff/server/auth/authn/token"
	"skiff/server/auth/authz"
	"skiff/server/cluster/join"
	"skiff/server/dashboard"
)

// makeAuthentication creates what issues the tokens of service accounts, and what identifies clients.
// joining accepts join tokens.
func (cp *controlPlane) makeAuthentication(joining authenticator.Token) (err error) {
	cfg, p := cp.cfg, cp.state.pki
	keys := p.AccountKeys()
	cp.issuer, err = token.NewIssuer(token.Config{
		Issuers: cfg.Authentication.ServiceAccountIssuers(cfg.ClusterDomain), Key: keys.Sign, OldKeys: keys.Others, MaxExpiration: cfg.Authentication.MaxTokenExpiration,
	})
	if err != nil {
		return err
	}
	if cp.external, err = cp.cfg.Authentication.External(cfg.ClusterDomain, cp.issuer); err != nil {
		return err
	}
	accounts := cp.issuer.Verifier(token.CachedGetter{
		ServiceAccounts: cp.informers.ServiceAccounts().Lister(), Pods: cp.informers.Pods().Lister(), Nodes: cp.informers.Nodes().Lister(), Client: cp.admin,
	})
	cp.users = authn.New(authn.Config{
		ClientCA: p.Client.Pool, Revoked: cp.revoked, KnownNode: cp.isKnownNode, FrontProxyCA: p.FrontProxy.Pool, Audiences: cp.issuer.Audiences(),
		CertificateProofs: !cfg.Disabled("dashboard"), Anonymous: true, AnonymousPaths: cp.external.AnonymousPaths,
		// External authenticators come last, because they may be slow.
		Tokens: append([]authenticator.Token{cp.unlessLocked(accounts), cp.unlessLocked(joining)}, cp.external.Tokens...),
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
		Informers: cp.informers, Client: cp.admin, AlwaysAllowPaths: []string{"/healthz", "/livez", "/readyz", join.AuthoritiesPath, join.ServersPath, dashboard.HistoryPath},
	})
}
