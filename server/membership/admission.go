package membership

import (
	"context"
	"errors"

	apimachineryversion "k8s.io/apimachinery/pkg/util/version"

	"skiff/internal/version"
	"skiff/server/encryption"
	"skiff/server/join"
)

// Admission decides which machines may join as servers.
type Admission struct {
	Store Store
	Keys  *encryption.Keys
	// NodeIsReady reports whether there is a Ready node of that name.
	NodeIsReady func(name string) bool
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
	if err := a.checkName(ctx, r.Name); err != nil {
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
func (a Admission) checkName(ctx context.Context, name string) error {
	taken := func(by string) error {
		return join.JoinRefused("the name %s is taken by %s: choose another --node-name", name, by)
	}
	for _, s := range a.Store.Servers(ctx) {
		if s.ID == name && s.Reachable {
			return taken("the server at " + s.Address)
		}
	}
	if a.NodeIsReady(name) {
		return taken("a node that is Ready")
	}
	return nil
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
