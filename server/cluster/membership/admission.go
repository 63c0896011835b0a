package membership

import (
	"context"
	"errors"

	apimachineryversion "k8s.io/apimachinery/pkg/util/version"

	"skiff/internal/version"
	"skiff/server/cluster/join"
	"skiff/server/encryption"
)

// Admission decides which machines may join as servers.
type Admission struct {
	Store Store
	Keys  *encryption.Keys
	// NodeIsReady reports whether there is a Ready node of that name.
	NodeIsReady func(name string) bool
	// RunsK3s reports whether the box with that name has not begun its move from k3s. It may be nil.
	RunsK3s func(ctx context.Context, name string) (bool, error)
	// IsOtherBox reports whether a Ready node of that name belongs to another machine than the one with a
	// public key in DER form.
	IsOtherBox func(ctx context.Context, name string, key []byte) (bool, error)
	// Self is the name of this server.
	Self string
	// Identities returns the files of pki.PKI.Shared, Common the settings that all servers share,
	// and Servers the addresses of the servers.
	Identities func() (map[string][]byte, error)
	Common     func() join.ServerJoinResponse
	Servers    func() []string
}

// Admit checks whether a machine may join as a server. It returns what the new server needs.
func (a Admission) Admit(ctx context.Context, r join.ServerJoinRequest) (join.ServerJoinResponse, error) {
	if err := checkRelease(r.Kubernetes); err != nil {
		return join.ServerJoinResponse{}, err
	}
	if err := a.checkName(ctx, r); err != nil {
		return join.ServerJoinResponse{}, err
	}
	if err := a.checkMove(ctx, r.Name); err != nil {
		return join.ServerJoinResponse{}, err
	}
	key, err := a.keyFor(ctx, r)
	if err != nil {
		return join.ServerJoinResponse{}, err
	}
	identities, err := a.Identities()
	if err != nil {
		return join.ServerJoinResponse{}, err
	}
	response := a.Common()
	response.Servers, response.Identities, response.EncryptionKey = a.Servers(), identities, key
	return response, nil
}

// checkRelease rejects a server with another minor version of Kubernetes, because the servers could
// not read each other's data.
func checkRelease(other string) error {
	theirs, err := apimachineryversion.ParseSemantic(other)
	if err != nil {
		return join.JoinRefused("invalid Kubernetes version %q", other)
	}
	ours := apimachineryversion.MustParseSemantic(version.Kubernetes)
	if theirs.Major() == ours.Major() && theirs.Minor() == ours.Minor() {
		return nil
	}
	return join.JoinRefused("this machine's skiff implements Kubernetes %s, the cluster's %s: install the cluster's release here, or upgrade the cluster first", other, version.Kubernetes)
}

// checkName rejects the name of a reachable server or a Ready node. A reinstalled machine can get
// its name back, because the old server or node is down.
func (a Admission) checkName(ctx context.Context, r join.ServerJoinRequest) error {
	taken := func(by string) error {
		return join.JoinRefused("the name %s is taken by %s: choose another --node-name", r.Name, by)
	}
	servers := a.Store.Servers(ctx)
	for _, s := range servers {
		switch {
		case s.ID != r.Name:
		case r.Rejoin && r.Preview: // it is stopped afterwards
			return a.checkRejoin(r.Name, servers)
		case s.Reachable:
			return taken("the server at " + s.Address)
		case r.Rejoin:
			return nil
		}
	}
	if !r.Rejoin {
		if a.NodeIsReady(r.Name) {
			return join.JoinRefused("the name %s is taken by a node that is Ready: choose another --node-name or, if this is that node, run `skiff rejoin server` instead", r.Name)
		}
		return nil
	}
	other, err := a.IsOtherBox(ctx, r.Name, r.NodeKey)
	if other {
		return taken("another box")
	}
	return err
}

// checkMove rejects the name of a node whose pods k3s is running.
func (a Admission) checkMove(ctx context.Context, name string) error {
	if a.RunsK3s == nil {
		return nil
	}
	waits, err := a.RunsK3s(ctx, name)
	if waits {
		return join.JoinRefused("the box %s has not moved from k3s yet: `skiff status` on a server prints the line for it", name)
	}
	return err
}

// checkRejoin returns an error if the cluster cannot take a server back once that has stopped.
func (a Admission) checkRejoin(name string, servers []Member) error {
	if name == a.Self {
		return join.JoinRefused("--server names %s itself: name another server of the cluster", name)
	}
	if !hasMajorityWithout(servers, name) {
		return join.JoinRefused("without %s, the reachable servers are not a quorum: start the others, or add one first", name)
	}
	return nil
}

// hasMajorityWithout reports whether the cluster takes writes while the server name is stopped.
func hasMajorityWithout(servers []Member, name string) bool {
	voters, answering := 0, 0
	for _, s := range servers {
		if s.Voter {
			voters++
			if s.Reachable && s.ID != name {
				answering++
			}
		}
	}
	return voters == 0 || answering > voters/2 // with etcd, no server votes
}

// keyFor returns the recovery key of the key-encryption key for a new server, "" for a witness.
func (a Admission) keyFor(ctx context.Context, r join.ServerJoinRequest) (string, error) {
	if !r.Encryption {
		return "", join.JoinRefused("this machine runs an earlier release of skiff, which cannot read encrypted Secrets: install the cluster's release here")
	}
	if r.Witness {
		return "", nil
	}
	if r.KeyProtection == "" {
		protector, err := a.Keys.Protector(ctx)
		if err != nil {
			return "", err
		}
		if protector != "" {
			return "", join.JoinRefused("server %s protects the cluster's key-encryption key, but this machine would store it unprotected: add --encryption-key-protection passphrase, tpm or unix:///SOCKET, or none if you accept that", protector)
		}
	}
	key := a.Keys.KEK()
	if key == nil {
		return "", errors.New("the cluster has no encryption keys yet, try again")
	}
	return key.RecoveryKey(), nil
}
