package join

import (
	"errors"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"skiff/internal/protocol/clusterinfo"
)

const (
	// maxReferrals limits the addresses that a node takes from a superseded server.
	maxReferrals = 16
	// loyalty is how long a node waits for its half of the cluster before it follows an earlier generation. That is enough
	// for a reboot. It must end, because the half may be lost, and an older backup restored.
	loyalty = 5 * time.Minute
)

var errEarlierHalf = errors.New("the server has the cluster's state from before it was recovered or restored; this node follows it after five minutes, or when it is restarted")

// halves is what a node knows of the halves of its cluster, which a recovery or restore can create.
type halves struct {
	// store identifies the half that the node follows, "" before the first answer. answered is when it last did, zero if
	// it has given way.
	store      string
	generation int64
	answered   time.Time
	// changed, if not nil, is called when the node follows another half.
	changed func()
	// referrals are the servers that a superseded one has named, and avoided those of halves that the node does not follow.
	referrals, avoided []string
}

// prefer moves the referrals to the front of a list of servers, and avoided ones to its end.
func (h *halves) prefer(servers []string) (list []string) {
	for _, s := range slices.Concat(h.referrals, servers) {
		if !slices.Contains(list, s) && !slices.Contains(h.avoided, s) {
			list = append(list, s)
		}
	}
	return append(list, h.avoided...)
}

func (h *halves) avoid(server string) {
	h.avoided = append(slices.DeleteFunc(h.avoided, func(s string) bool { return s == server || slices.Contains(h.referrals, s) }), server)
}

// refer records the addresses that a superseded server has named.
func (h *halves) refer(addresses string) {
	h.referrals, h.answered = nil, time.Time{}
	for s := range strings.SplitSeq(addresses, ",") {
		if _, _, err := net.SplitHostPort(s); err == nil && len(h.referrals) < maxReferrals {
			h.referrals = append(h.referrals, s)
		}
	}
}

// follow records an answer with a clusterinfo.StoreHeader, and reports whether the node may use it.
func (h *halves) follow(header string) bool {
	store, text, _ := strings.Cut(header, " ")
	generation, _ := strconv.ParseInt(text, 10, 64) // 0 if invalid
	if store != h.store && h.store != "" {
		if generation < h.generation && time.Since(h.answered) < loyalty {
			return false
		}
		if h.changed != nil {
			h.changed()
		}
	}
	h.store, h.generation, h.answered = store, generation, time.Now()
	return true
}

// observeHalf leaves a server that is superseded, or that will be when it meets the node's half. It returns an error if
// the response, which t has received, must not be used.
func (l *serverTransport) observeHalf(t *http.Transport, code int, header http.Header) error {
	store, referral := header.Get(clusterinfo.StoreHeader), header.Values(clusterinfo.SupersededByHeader)
	l.mu.Lock()
	defer l.mu.Unlock()
	var err error
	switch {
	case t != l.current.Load(): // a late response from the previous server
		if id, _, _ := strings.Cut(store, " "); id != "" && l.halves.store != "" && id != l.halves.store {
			return errors.New("the response is from another half of the cluster")
		}
		return nil
	case len(referral) > 0 && code == http.StatusServiceUnavailable:
		l.halves.refer(referral[0])
	case store != "" && !l.halves.follow(store):
		err = errEarlierHalf
	default:
		return nil
	}
	l.halves.avoid(l.connectedTo)
	l.reconnect()
	return err
}

// OnNewStore registers f, which is called when the cluster was recovered or restored, or the node has moved to its other
// half. Watches must start over then. f replaces the function before it, and must not block.
func (m *NodeIdentity) OnNewStore(f func()) {
	m.transport.mu.Lock()
	defer m.transport.mu.Unlock()
	m.transport.halves.changed = f
}
