package dashboard

import (
	"net/http"
	"net/netip"
	"sync"

	"golang.org/x/time/rate"
	"k8s.io/utils/lru"

	"skiff/internal/network/connlimit"
)

const (
	// clientRate and clientBurst limit the requests of one client, per second and at once.
	clientRate, clientBurst = 2, 20
	// fullClients is how many clients it takes to use up the limit of all.
	fullClients = 25
)

// limits protect the issuers, because anybody can call the relay. A client that exceeds its own limit takes nothing from
// the others.
type limits struct {
	all *rate.Limiter

	mu sync.Mutex
	// clients has a limiter for each recent network.
	clients *lru.Cache
}

func newLimits() *limits {
	return &limits{all: rate.NewLimiter(fullClients*clientRate, fullClients*clientBurst), clients: lru.New(1024)}
}

func (l *limits) allow(r *http.Request) bool {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // requests in memory count as one client
	network := connlimit.NetworkOf(from.Addr().Unmap().WithZone(""))
	l.mu.Lock()
	defer l.mu.Unlock()
	client, ok := l.clients.Get(network)
	if !ok {
		client = rate.NewLimiter(clientRate, clientBurst)
		l.clients.Add(network, client)
	}
	return client.(*rate.Limiter).Allow() && l.all.Allow()
}
