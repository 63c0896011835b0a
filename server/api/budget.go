package api

import (
	"net/http"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/internal/network/connlimit"
	"skiff/server/registry"
)

// smallShare is the memory that each user may use regardless of the use by others.
const smallShare = 256 << 10

// budget bounds the memory that requests use, per user and in total. A server has two budgets. The
// transient one is for request and response bodies, including the time that a request is queued or
// its client reads slowly. The lasting one is for memory that long-running requests, such as
// watches, keep until they end.
type budget struct {
	// total is the limit for all users together. A single user may have a quarter of it.
	total int64

	mu   sync.Mutex
	used int64
	// users are the bytes in use by user.
	users map[string]int64
	// shared counts the reservations of shared memory.
	shared map[share]int
}

// share identifies a user's reservation of the memory at an address. The user "" stands for all
// users.
type share struct {
	user string
	at   *byte
}

// reserve reserves n more bytes for a user. It always succeeds for a user without a reservation,
// because the size of a single request has its own limit.
func (b *budget) reserve(user string, n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.add(user, n, n)
}

// add reserves n bytes for a user. The parameter more is the number of bytes to add to the total of
// all users, which is less than n if the memory is shared.
func (b *budget) add(user string, n, more int64) bool {
	mine := b.users[user]
	if mine > 0 && mine+n > smallShare && (mine+n > b.total/4 || b.used+more > b.total) {
		return false
	}
	if b.users == nil {
		b.users = map[string]int64{}
	}
	b.users[user] = mine + n
	b.used += more
	return true
}

// release returns n bytes.
func (b *budget) release(user string, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.remove(user, n, n)
}

func (b *budget) remove(user string, n, more int64) {
	b.used -= more
	if b.users[user] -= n; b.users[user] <= 0 {
		delete(b.users, user)
	}
}

// reserveShared reserves memory that many requests may share. The memory counts once per user and
// once in the total.
func (b *budget) reserveShared(user string, at *byte, n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	own, all := share{user, at}, share{"", at}
	if b.shared[own] == 0 {
		more := n
		if b.shared[all] > 0 {
			more = 0
		}
		if !b.add(user, n, more) {
			return false
		}
		if b.shared == nil {
			b.shared = map[share]int{}
		}
		b.shared[all]++
	}
	b.shared[own]++
	return true
}

// releaseShared releases what reserveShared reserved.
func (b *budget) releaseShared(user string, at *byte, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	own, all := share{user, at}, share{"", at}
	if b.shared[own]--; b.shared[own] > 0 {
		return
	}
	delete(b.shared, own)
	more := int64(0)
	if b.shared[all]--; b.shared[all] == 0 {
		delete(b.shared, all)
		more = n
	}
	b.remove(user, n, more)
}

// reservation is the part of a budget that one request uses. A nil budget means no limit.
type reservation struct {
	budget *budget
	user   string
	bytes  int64
}

// add reserves n more bytes. It reports false if that exceeds the user's limit.
func (r *reservation) add(n int64) bool {
	if r.budget == nil || n <= 0 {
		return true
	}
	if !r.budget.reserve(r.user, n) {
		return false
	}
	r.bytes += n
	return true
}

// addOrAlone is like add, but lets a user's only request exceed the share, unless the total is used up already.
// So the largest valid request is possible on the smallest box, one at a time.
func (r *reservation) addOrAlone(n int64) bool {
	if r.add(n) {
		return true
	}
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.users[r.user] > r.bytes || b.used-r.bytes > b.total {
		return false
	}
	b.users[r.user] += n
	b.used, r.bytes = b.used+n, r.bytes+n
	return true
}

// follow returns a function for store.ListOptions.Afford that makes the reservation grow with a list, and sets refused
// if it cannot. What a selector matches, or what was added since the last list, only shows while it is read.
func (r *reservation) follow(refused *bool) func(bytes int) bool {
	if r.budget == nil {
		return nil
	}
	return func(bytes int) bool {
		if *refused = *refused || !r.addOrAlone(int64(bytes)-r.bytes); *refused {
			r.release() // at once, so that the last of several lists is alone, and succeeds
		}
		return !*refused
	}
}

// resize changes the reservation to n bytes, as addOrAlone does.
func (r *reservation) resize(n int64) bool {
	if n < r.bytes {
		r.budget.release(r.user, r.bytes-n)
		r.bytes = n
	}
	return r.addOrAlone(n - r.bytes)
}

// release releases the whole reservation.
func (r *reservation) release() {
	if r.bytes > 0 {
		r.budget.release(r.user, r.bytes)
		r.bytes = 0
	}
}

// bindMemory sets up the request's reservations. Administrators and the server's own components
// have no limit.
func (c *call) bindMemory() {
	if c.remote && !c.flow.Exempt() {
		c.transient = reservation{budget: &c.s.transient, user: c.user.GetName()}
		c.lasting = reservation{budget: &c.s.lasting, user: c.user.GetName()}
	}
}

const (
	// watchSize and streamSize are the approximate memory use of an idle watch and of a connection
	// to a container or service, which copies in both directions.
	watchSize  = 16 << 10
	streamSize = 96 << 10
	// proxySize is what the head of a pod's response can take.
	proxySize = connlimit.HeadGrowth * registry.MaxProxiedHead
)

// reserveLasting reserves memory that a long-running request keeps until it ends.
func (c *call) reserveLasting(n int64) error {
	if c.lasting.add(n) {
		return nil
	}
	c.s.metrics.terminate(c, http.StatusTooManyRequests)
	return apierrors.NewTooManyRequests("too many open watches and streams of this user: close some, or retry later", 10)
}

// headSize returns the approximate memory use of a parsed request line and headers.
func headSize(r *http.Request) int64 { return int64(connlimit.HeadSize(r.RequestURI, r.Header)) }

// selectorSize returns the approximate memory use of a watch's selectors, including the URL that
// they were parsed from.
func selectorSize(r *http.Request, opts *listOptions) int64 {
	return int64(2*len(r.RequestURI) + connlimit.FieldSize*(countTerms(opts.LabelSelector)+countTerms(opts.FieldSelector)))
}

// eventCopies is the approximate number of copies of an object in memory while its event is encoded
// and sent: the stored bytes, the decoded object and the encoded text.
const eventCopies = 4

// largeEvent is the size from which events are charged to the user. watchSize covers smaller ones.
const largeEvent = 8 << 10

// reserveEvent charges an event to the watch's user while the event is encoded and sent.
func (s *stream) reserveEvent(v *registry.View) (release func(), ok bool) {
	if s.lasting.budget == nil || len(v.Value) < largeEvent || s.initial != nil {
		return func() {}, true
	}
	b, user, at, n := &s.s.transient, s.lasting.user, &v.Value[0], int64(eventCopies*len(v.Value))
	if !b.reserveShared(user, at, n) {
		return nil, false
	}
	return func() { b.releaseShared(user, at, n) }, true
}
