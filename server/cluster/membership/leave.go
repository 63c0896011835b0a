package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/internal/chans"
	"skiff/internal/files/datadir"
	"skiff/internal/host/hostnet"
	"skiff/internal/kube/apiclient"
	"skiff/internal/pki"
	"skiff/server/cluster/peertls"
	"skiff/store/cluster"
	"skiff/store/etcd"
	"skiff/store/rpc"
)

// Leaver takes a server out of its cluster, from another process on the server's box.
//
//	l, err := membership.NewLeaver(dir, marker, running)
//	defer l.Close()
//	place, err := l.Place(ctx)      // changes nothing
//	removal, err := l.Leave(ctx)
type Leaver struct {
	dir     string
	marker  datadir.Marker
	running bool
	pki     *pki.PKI
	network *peertls.Network
	peers   peers
	// external is set if the state is in etcd.
	external bool
	// self is this server as the cluster knows it; others are the other servers. Place sets both.
	self   Member
	others []Member
	// demotion is the body of the request to leave if the node is to stay, else nil.
	demotion []byte
}

// Place is a server's place in its cluster.
type Place struct {
	// Member is false if the cluster continues without this server: it was removed, or the others
	// were restored or recovered without it.
	Member bool
	// Servers are the other servers that serve the API, Witnesses those that only vote. Without
	// Servers, the cluster ends with this one.
	Servers, Witnesses []string
}

// NewLeaver returns a Leaver for the server with the data directory dir. running reports whether the
// server runs.
func NewLeaver(dir string, marker datadir.Marker, running bool) (*Leaver, error) {
	if hash, err := pki.ReadHash(datadir.PKI(dir)); err != nil || hash == "" {
		return nil, errors.Join(err, fmt.Errorf("%s lacks the cluster's CAs", datadir.PKI(dir)))
	}
	l := &Leaver{dir: dir, marker: marker, running: running}
	var err error
	if l.pki, err = pki.Open(pki.Config{Dir: datadir.PKI(dir)}); err != nil {
		return nil, err
	}
	if l.external = etcd.Owns(datadir.Store(dir)); l.external {
		l.peers = apiPeers{l}
		return l, nil
	}
	l.network = peertls.New(func() string { return "" }) // it does not accept connections
	if err := l.network.SetIdentity(l.pki, marker.Node); err != nil {
		return nil, err
	}
	l.peers = cluster.NewClient(l.network, marker.Store, slog.New(slog.DiscardHandler))
	return l, nil
}

// Close closes the connections to other servers.
func (l *Leaver) Close() error { return l.peers.Close() }

// queryTimeout limits a question to one server.
const queryTimeout = 5 * time.Second

// Place finds out whether there are other servers, and whether this one still belongs to them.
func (l *Leaver) Place(ctx context.Context) (Place, error) {
	if Superseded(l.dir) != nil {
		return Place{}, nil // its half cannot change, and the other one does not count it
	}
	known, err := l.known(ctx)
	if err != nil {
		return Place{}, err
	}
	l.split(known)
	replaced := false
	for _, other := range l.others {
		list, err := l.ask(ctx, other.Address)
		if slices.ContainsFunc(list, func(m Member) bool { return m.Superseded != "" }) {
			return Place{}, nil // only servers of the same half answer, and a stopped one has not heard of it
		}
		if err == nil {
			had := l.self
			l.split(list)
			// Another box may have joined with this server's name.
			return l.place(had.ID != "" && l.self.Address == had.Address), nil
		}
		replaced = replaced || errors.Is(err, rpc.ErrClusterMismatch)
	}
	return l.place(l.self.ID != "" && !replaced), nil
}

// known returns the servers as this one knows them.
func (l *Leaver) known(ctx context.Context) ([]Member, error) {
	if l.external {
		return etcd.ServersIn(datadir.Store(l.dir))
	}
	if !l.running {
		return cluster.ServersIn(datadir.Store(l.dir))
	}
	at := l.port()
	if at.Addr().IsUnspecified() {
		loopback := netip.IPv6Loopback()
		if at.Addr().Is4() {
			loopback = hostnet.Loopback
		}
		at = netip.AddrPortFrom(loopback, at.Port())
	}
	list, err := l.ask(ctx, at.String())
	if err != nil {
		return nil, fmt.Errorf("the server is running but is not responding, stop it and try again: %w", err)
	}
	return list, nil
}

// port returns the address of this server's HTTPS port. Earlier versions have not recorded it.
func (l *Leaver) port() netip.AddrPort {
	if l.marker.Listen.IsValid() {
		return l.marker.Listen
	}
	return netip.AddrPortFrom(netip.IPv4Unspecified(), 6443)
}

func (l *Leaver) ask(ctx context.Context, address string) ([]Member, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return l.peers.Servers(ctx, address)
}

func (l *Leaver) split(list []Member) {
	l.self, l.others = Member{}, nil
	for _, m := range list {
		if m.ID == l.marker.Node {
			l.self = m
		} else {
			l.others = append(l.others, m)
		}
	}
}

func (l *Leaver) place(member bool) Place {
	p := Place{Member: member}
	for _, m := range l.others {
		if m.Witness {
			p.Witnesses = append(p.Witnesses, m.ID)
		} else {
			p.Servers = append(p.Servers, m.ID)
		}
	}
	return p
}

// Leave removes this server and its Node from the cluster, through another server. Place must have
// returned that there is one. The error is a Status if another server has answered.
func (l *Leaver) Leave(ctx context.Context) (Removal, error) {
	removal, err := l.removeThroughOthers(ctx)
	if !mayPass(err) {
		return removal, err
	}
	if l.running || l.external {
		return l.retry(ctx, err)
	}
	// The others may lack a majority because this server is stopped.
	stop, voteErr := l.vote()
	if voteErr != nil {
		return removal, fmt.Errorf("%w; this server cannot vote: %w", err, voteErr)
	}
	removal, err = l.retry(ctx, err)
	if stopErr := stop(); err != nil {
		err = errors.Join(err, stopErr)
	}
	return removal, err // after it has left, the store is not needed any more
}

// retryInterval is the pause between requests while the servers elect a leader.
const retryInterval = 200 * time.Millisecond

// mayPass reports whether a retry may help, for example during an election.
func mayPass(err error) bool {
	return apierrors.IsServiceUnavailable(err) || apierrors.IsTimeout(err) || apierrors.IsTooManyRequests(err)
}

// retry removes the server after an error that may pass. If ctx ends first, it returns the last error.
func (l *Leaver) retry(ctx context.Context, last error) (Removal, error) {
	for {
		if !chans.Sleep(ctx, retryInterval) {
			return Removal{}, last
		}
		removal, err := l.removeThroughOthers(ctx)
		switch {
		case err == nil, ctx.Err() == nil && !mayPass(err):
			return removal, err
		case ctx.Err() == nil:
			last = err
		}
	}
}

// removeThroughOthers asks one server after the other, until one answers.
func (l *Leaver) removeThroughOthers(ctx context.Context) (Removal, error) {
	var silent []string
	for _, m := range l.others {
		if m.Witness {
			continue
		}
		removal, err := l.removeThrough(ctx, m.Address)
		if apierrors.IsNotFound(err) {
			return Removal{}, nil // an earlier attempt was successful
		}
		if err == nil || apierrors.ReasonForError(err) != metav1.StatusReasonUnknown {
			return removal, err
		}
		if failed, ok := errors.AsType[*url.Error](err); ok {
			err = failed.Err // without the request, whose URL has the address
		}
		silent = append(silent, fmt.Sprintf("%s (%s): %v", m.ID, m.Address, err))
	}
	return Removal{}, &SilentError{silent}
}

// SilentError is returned if no other server answers.
type SilentError struct {
	// Servers are the names and addresses of the other servers, each with the reason.
	Servers []string
}

func (e *SilentError) Error() string {
	return "no answer from " + strings.Join(e.Servers, ", and from ")
}

// removeTimeout limits a request to remove this server. An election may be necessary first.
const removeTimeout = 15 * time.Second

func (l *Leaver) removeThrough(ctx context.Context, address string) (r Removal, err error) {
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	client, err := l.admin(address)
	if err != nil {
		return r, err
	}
	request := client.Discovery().RESTClient().Delete()
	if l.demotion != nil {
		request = client.Discovery().RESTClient().Post().Body(l.demotion)
	}
	result := request.AbsPath(Path, l.marker.Node).Do(ctx)
	if err := result.Error(); err != nil {
		return r, err
	}
	answer, err := result.Raw()
	if err == nil && len(answer) > 0 { // earlier versions respond with no content
		err = json.Unmarshal(answer, &r)
	}
	return r, err
}

// admin returns an administrator's client for the server at an address.
func (l *Leaver) admin(address string) (kubernetes.Interface, error) {
	identity, err := l.pki.Certificate(pki.Admin())
	if err != nil {
		return nil, err
	}
	chain, key, err := identity.PEM()
	if err != nil {
		return nil, err
	}
	cfg := apiclient.Remote("https://"+address, rest.TLSClientConfig{
		// Their certificates may lack the addresses that the servers know each other by.
		ServerName: "kubernetes.default.svc", CAData: l.pki.Server.PEM(), CertData: chain, KeyData: key,
	})
	dialer := hostnet.DirectDialer()
	dialer.Timeout = queryTimeout
	cfg.Dial = dialer.DialContext
	cfg.Proxy = func(*http.Request) (*url.URL, error) { return nil, nil }
	return kubernetes.NewForConfig(cfg)
}
