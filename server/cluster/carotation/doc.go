// Package carotation replaces the cluster's certificate authorities (CAs) on all servers
// while they run.
//
//	m := carotation.New(carotation.Config{Store: store, PKI: p, Server: "box", ...})
//	g.Go(func() error { return m.Run(ctx) })   // carries out rotations
//	err := m.Rotate(ctx)
//	err = m.Finish(ctx, false)
//
// The store contains the CAs that all servers must have, encrypted, under a key that the API does
// not serve. Each server installs these files and records that it has. The phases are:
//
//	Rotate ──► trusting: the new CAs are trusted, the old ones sign
//	               │ when all reachable servers trust the new CAs
//	               ▼
//	           signing: the new ones sign, all certificates are reissued;
//	               │    nodes renew theirs
//	               ▼ Finish, when all servers and nodes have new certificates
//	           retired: the old CAs are no longer trusted
//
// No leader is needed: any server takes the next step, and the store lets only one of them do so. A
// server that was away or crashed continues with what the store contains.
//
// After a theft, there must be no time in which the old keys lead to the new ones
// (docs/internals/adr/0061-after-a-theft.md):
//
//	ReplaceAll ──► preparing: each server makes a key with which it receives the new ones
//	                   │ each step waits for all servers
//	                   ▼
//	               locking: three steps, which lock out the clients of the old keys, and then the peers
//	                   │ Conclude, on the leader: the credentials in the store are revoked
//	                   ▼
//	               replaced: tokens are accepted, and requests are signed again
package carotation
