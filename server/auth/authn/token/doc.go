// Package token issues and verifies service account tokens: JWTs (RFC 7519) signed with ES256,
// optionally bound to a Pod, Secret or Node (KEP-1205, KEP-4193), and the legacy tokens in Secrets.
//
//	issuer, err := token.NewIssuer(token.Config{Issuers: []string{"https://kubernetes.default.svc.cluster.local"}, Key: p.AccountKeys().Sign})
//	core.Deps{Token: issuer.Create}                 // serviceaccounts/token
//	v := issuer.Verifier(token.NewGetter(...))      // an authenticator.Token
//	mux.Handle(token.ConfigPath, issuer.Discovery(...))
//
// The signature of a token is verified once, and the result is cached. The expiration time and the
// objects that the token is bound to are checked for each request, using the informers' caches. So,
// deleting a pod invalidates its tokens immediately.
package token
