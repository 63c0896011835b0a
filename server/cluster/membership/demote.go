package membership

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/internal/chans"
	"skiff/server/api/adminapi"
)

// Demotion is the request of a server that continues as an agent.
type Demotion struct {
	// NodeKey is the public key of its node in DER form.
	NodeKey []byte `json:"nodeKey"`
}

// demote removes a server, and gives its Node to the key that the box will join with. The server need
// not be a member: the request may be a repeated one, or the cluster was restored without it.
func (m *Members) demote(r *http.Request, name string) (any, error) {
	var d Demotion
	if err := adminapi.Decode(r, &d); err != nil {
		return nil, err
	}
	ctx := r.Context()
	servers := m.Store.Servers(ctx)
	member := slices.ContainsFunc(servers, func(s Member) bool { return s.ID == name })
	if !member {
		if other, err := m.IsOtherBox(ctx, name, d.NodeKey); err != nil {
			return nil, err
		} else if other {
			return nil, refused(fmt.Sprintf("another box has joined as node %q: choose another --node-name", name))
		}
	}
	// While the name is a server's, the key gives no rights.
	if err := m.RecordKey(ctx, name, d.NodeKey); err != nil {
		return nil, err
	}
	if member {
		if err := m.removeServer(ctx, name, len(servers)); err != nil {
			return nil, err
		}
	}
	return m.Demoted(ctx, name), nil
}

// Errors of PlaceAt.
var (
	// ErrUntrusted means that the cluster has replaced its CAs without this server.
	ErrUntrusted = errors.New("the cluster no longer accepts this server's certificates")
	// ErrNameTaken means that the server with this one's name is another box.
	ErrNameTaken = errors.New("another server has this box's name")
)

// PlaceAt is like Place, in the view of the server at address, host:port, which must be another one. It
// returns an error if this is the cluster's last server.
func (l *Leaver) PlaceAt(ctx context.Context, address string) (Place, error) {
	known, _ := l.known(ctx) // a damaged store knows nothing
	l.split(known)
	had := l.self
	query, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	list, err := apiPeers{l}.Servers(query, address)
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown || apierrors.IsUnauthorized(err) {
		return Place{}, ErrUntrusted
	}
	if err != nil {
		return Place{}, fmt.Errorf("list the cluster's servers: %w", err)
	}
	l.split(list)
	place := l.place(l.self.ID != "")
	at, _ := netip.ParseAddrPort(address)
	switch {
	case l.self.Reachable && had.ID != "" && had.Address != l.self.Address:
		return Place{}, fmt.Errorf("%w, at %s: choose another --node-name", ErrNameTaken, l.self.Address)
	case len(place.Servers) == 0:
		return place, errors.New("this is the cluster's last server: make another box a server first")
	case place.Member && (address == l.self.Address || at.Addr().IsLoopback() && at.Port() == l.port().Port()):
		return place, fmt.Errorf("--server names this box: name another server, such as %s", place.Servers[0])
	}
	return place, nil
}

// Demote is like Leave, but the Node stays. PlaceAt must have been called. prepare is called first, while
// the cluster has its majority, and returns the node's public key in DER form.
func (l *Leaver) Demote(ctx context.Context, prepare func() (nodeKey []byte, err error)) (_ Removal, err error) {
	if !l.running && l.self.Voter && !hasMajorityWithout(append(l.others, l.self), l.self.ID) {
		stop, err := l.vote()
		if err != nil {
			return Removal{}, fmt.Errorf("the other servers need this one for quorum: %w", err)
		}
		defer stop() // after it has left, the store is not needed any more
		l.running = true
		if err := l.awaitLeader(ctx); err != nil {
			return Removal{}, err
		}
	}
	key, err := prepare()
	if err != nil {
		return Removal{}, err
	}
	if l.demotion, err = json.Marshal(Demotion{NodeKey: key}); err != nil {
		return Removal{}, err
	}
	removal, err := l.Leave(ctx)
	if err != nil {
		err = fmt.Errorf("this server cannot leave its cluster: %w", err)
	}
	return removal, err
}

// awaitLeader waits until another server knows a leader.
func (l *Leaver) awaitLeader(ctx context.Context) error {
	for {
		for _, other := range l.others {
			if !other.Reachable {
				continue
			}
			if list, err := l.ask(ctx, other.Address); err == nil && slices.ContainsFunc(list, func(m Member) bool { return m.Leader }) {
				return nil
			}
		}
		if !chans.Sleep(ctx, retryInterval) {
			return fmt.Errorf("the servers cannot elect a leader: %w", ctx.Err())
		}
	}
}
