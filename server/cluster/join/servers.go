package join

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"

	"k8s.io/apiserver/pkg/authentication/authenticator"
)

// ServersPath is the path at which a new server joins the cluster. It takes a ServerJoinRequest and
// returns a ServerJoinResponse.
const ServersPath = "/skiff/v1/servers"

// RoleServer is the role of tokens for servers.
const RoleServer = "server"

// ServerJoinRequest is sent by a machine that wants to join as a server.
type ServerJoinRequest struct {
	// Token is ID.SECRET of a token for servers. It is in the body and not a bearer token, because
	// it does not authenticate a user of the API.
	Token string `json:"token"`
	// Attempt is a random text that identifies retries of the same attempt.
	Attempt string `json:"attempt"`
	// Preview requests only the shared settings and no secrets. With it, a machine checks its
	// configuration before it uses up its token.
	Preview bool `json:"preview,omitempty"`
	// Name is the name of the machine's node and of the server.
	Name string `json:"name"`
	// Kubernetes is the Kubernetes version that the server implements.
	Kubernetes string `json:"kubernetes"`
	// Encryption is set if the server supports encrypted Secrets, and Witness if it only votes.
	Encryption bool `json:"encryption,omitempty"`
	Witness    bool `json:"witness,omitempty"`
	// KeyProtection is the configured protection of the key-encryption key, "" if it is not set.
	KeyProtection string `json:"keyProtection,omitempty"`
	// Rejoin is set by a machine that has had the name in this cluster, and whose node may still be Ready.
	// NodeKey is its node's public key in DER form, if it has one. They guard against mistakes, and prove
	// nothing: only the token gives any rights.
	Rejoin  bool   `json:"rejoin,omitempty"`
	NodeKey []byte `json:"nodeKey,omitempty"`
}

// ServerJoinResponse contains what a new server needs, including the cluster's private keys.
type ServerJoinResponse struct {
	// Store is the ID of the cluster's store (cluster.Store.Cluster), and Servers are the addresses
	// of its servers, host:port.
	Store   string   `json:"store"`
	Servers []string `json:"servers"`
	// Etcd is set if the store is an external etcd. Each server has its own endpoints and credentials.
	Etcd bool `json:"etcd,omitempty"`
	// Identities are the files of pki.PKI.Shared.
	Identities map[string][]byte `json:"identities,omitempty"`
	// EncryptionKey is the recovery key for the cluster's key-encryption key.
	EncryptionKey string `json:"encryptionKey,omitempty"`
	// Cluster is the data of clusterinfo.Info.ConfigMap, which all nodes have.
	Cluster map[string]string `json:"cluster"`
	// NotReadySeconds and UnreachableSeconds are the default toleration seconds of pods. They are
	// nil in responses from earlier versions.
	NotReadySeconds    *int64 `json:"notReadySeconds,omitempty"`
	UnreachableSeconds *int64 `json:"unreachableSeconds,omitempty"`
	// ExternalIPCIDRs are the ranges that services may use in spec.externalIPs.
	ExternalIPCIDRs []netip.Prefix `json:"externalIPCIDRs,omitempty"`
	// Settings are the other settings that all servers share, by flag.
	Settings map[string]json.RawMessage `json:"settings,omitempty"`
}

// ErrJoinRefused is wrapped by errors that tell a joining server why it was rejected.
var ErrJoinRefused = errors.New("not admitted")

// maxJoinRequest is the maximum size of a ServerJoinRequest in bytes.
const maxJoinRequest = 4 << 10

// ServerJoinConfig configures ServerJoinHandler.
type ServerJoinConfig struct {
	Tokens *ServerTokens
	// Agents authenticates tokens for agents. It is used for a helpful error if somebody uses one
	// of them by mistake.
	Agents authenticator.Token
	// Common returns the settings that all servers share, without secrets.
	Common func() ServerJoinResponse
	// Admit checks everything except the token. If it returns an error, the token stays unused.
	Admit func(context.Context, ServerJoinRequest) (ServerJoinResponse, error)
}

// ServerJoinHandler serves ServersPath.
func ServerJoinHandler(g ServerJoinConfig) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var a ServerJoinRequest
		if err := json.NewDecoder(io.LimitReader(r.Body, maxJoinRequest)).Decode(&a); r.Method != http.MethodPost || err != nil || a.Name == "" {
			http.Error(w, "this path is for joining skiff servers, and the request is not from one", http.StatusBadRequest)
			return
		}
		m, err := g.join(r.Context(), a)
		switch {
		case errors.Is(err, errTokenRefused):
			if _, ok, _ := g.Agents.AuthenticateToken(r.Context(), a.Token); ok {
				http.Error(w, "the token is for agents, not servers; run `skiff token create --role server` on a server to create one", http.StatusForbidden)
				return
			}
			http.Error(w, err.Error(), http.StatusUnauthorized)
			return
		case errors.Is(err, ErrJoinRefused):
			http.Error(w, err.Error(), http.StatusConflict)
			return
		case err != nil:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		if !a.Preview {
			id, _, _ := strings.Cut(a.Token, ".")
			slog.Info("a server is joining the cluster", "name", a.Name, "from", r.RemoteAddr, "token", id)
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(m) // the client may have disconnected
	})
}

// join marks the token as used only after everything else has succeeded.
func (s ServerJoinConfig) join(ctx context.Context, a ServerJoinRequest) (ServerJoinResponse, error) {
	shown, err := s.Tokens.check(ctx, a)
	if err != nil {
		return ServerJoinResponse{}, err
	}
	if a.Preview && !a.Rejoin {
		return s.Common(), nil
	}
	// A machine that rejoins has to know that it is welcome before it stops what it runs.
	m, err := s.Admit(ctx, a)
	if err != nil {
		return ServerJoinResponse{}, err
	}
	if a.Preview {
		return s.Common(), nil
	}
	if err := shown.use(ctx, a); err != nil {
		return ServerJoinResponse{}, err
	}
	return m, nil
}

// JoinRefused returns an ErrJoinRefused with a message for the joining server.
func JoinRefused(format string, args ...any) error {
	return &joinRefused{fmt.Sprintf(format, args...)}
}

type joinRefused struct{ text string }

func (j *joinRefused) Error() string { return j.text }

// Is implements errors.Is for ErrJoinRefused.
func (j *joinRefused) Is(target error) bool { return target == ErrJoinRefused }
