// Package pki creates and stores the identities of a cluster: its CAs, the key that signs service
// account tokens, and the certificates of servers, nodes and users.
//
// # Use
//
//	p, err := pki.Open(pki.Config{Dir: filepath.Join(dataDir, "pki"), Logger: log})
//	serving, err := p.Certificate(pki.APIServer(names))
//	tlsConfig := &tls.Config{GetCertificate: serving.GetCertificate, ClientCAs: p.Client.Pool(), ...}
//	g.Go(func() error { return p.Run(ctx) }) // renews all that Certificate returned
//
// # Validity
//
// Edge boxes boot in 1970 if their clock has no battery, jump ahead by decades when they get the
// time (or a wrong time), and may be switched off for years. Certificates must still work:
//
//   - Every certificate is valid from 1970-01-01 (NotBefore), so that no client finds it "not yet
//     valid". A later date would not protect anyone, because whoever has the CA's key can choose
//     any date. Only certificates for users' requests begin when they are signed, because other
//     software may limit their whole validity.
//   - CAs never expire (9999-12-31T23:59:59Z, which RFC 5280 4.1.2.5 defines as "no well-defined
//     expiration date"). An expired CA would stop the whole cluster on a date that nobody
//     remembers. Its key is on the same disk, so a shorter lifetime would not limit the damage of
//     a theft. Operators decide when to replace CAs.
//   - Leaves are valid for a year, and are renewed after two thirds of it. If the clock is
//     unset (see Epoch), the year starts at the time of the build.
//   - Others check a server's own leaves by their clocks. So these do not expire while its clock
//     is unset, and are not shortened when it goes back by years. Their keys are beside the CA's.
//   - The administrator's leaf is replaced if it expires later than a new one would, because the
//     clock was ahead when it was issued.
//   - Leaves are checked when they are opened, at every TLS handshake, and once an hour by Run. A
//     check only compares times, and notices when the clock jumps.
//
// Safari rejects server certificates that are valid for more than 825 days; Go, OpenSSL, GnuTLS,
// Chromium, and Firefox with an imported CA accept them.
//
// # CA rotation
//
// NewRotation creates new CAs, and ReplaceShared activates them, in three steps that package
// carotation coordinates among all servers:
//
//	          signs   trusted
//	before    old     old
//	Trusted   old     old, new
//	Signing   new     new, old
//	Retire    new     new
//
// From Signing on, certificates are sent together with a certificate of the new CA that the old one
// has signed, so that a client that only knows the old CA accepts them. A CA's .crt file has its
// own certificate first, then other trusted ones, and then those signed by former CAs.
//
// After a theft, NewReplacement creates steps in which the old CAs are never trusted beside the new ones.
//
// # Files
//
// Config.Dir (0700) contains server-ca.crt and .key, client-ca.*, front-proxy-ca.*, peer-ca.*,
// kubelet-serving-ca.*, service-account.key (which all servers of a cluster share, see Shared), and
// one NAME.pem with key and chain per leaf. Keys have mode 0600. Every write is atomic. CAs and the
// service account key are synced to disk before they are used. Leaves are not, because a lost one
// is simply issued again. An unreadable CA is an error, and never replaced.
package pki
