package audit

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apiserver/pkg/apis/audit"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/apiserver/pkg/authentication/user"
)

const (
	day = 24 * time.Hour
	// maxKinds is how many kinds of requests of a client beyond its share are still in the log each day.
	maxKinds = 100
	// maxSuccessfulKinds is more than a namespace has kinds of requests, whoever sends them.
	maxSuccessfulKinds = 1000
	// maxShares is the number of clients with a share of their own. All others have one together.
	maxShares = 4096

	// overflowAnnotation marks an event that stands for others of its kind, which are in the overflow file.
	overflowAnnotation = "skiff.io/overflow"
)

// shares keeps a client from rotating the events of others, and its own earlier ones, out of the log. It can fill an
// eighth of the files at once, and another eighth over the time for which they are kept.
type shares struct {
	// burst is a client's share in bytes, which it gets again in the course of refill.
	burst  float64
	refill time.Duration

	mu      sync.Mutex
	clients map[string]*share
	// swept is when unused shares were last removed.
	swept time.Time
}

type share struct {
	// used is the number of bytes at the time at.
	used float64
	at   time.Time
	// kinds are the kinds of requests beyond the share that have been logged since the time since.
	kinds map[kind]bool
	since time.Time
}

type kind struct{ user, verb, resource, subresource, namespace string }

// place says where an event goes.
type place int

const (
	inLog place = iota
	inOverflow
	// inBoth is for the first event of its kind beyond the share.
	inBoth
)

// newShares returns nil if old files are not deleted by their number.
func newShares(c *Config) *shares {
	if c.Path == "" || c.Path == "-" || c.MaxSize == 0 || c.MaxBackups == 0 {
		return nil
	}
	return &shares{
		burst: float64(c.MaxSize) * float64(c.MaxBackups) * (1 << 20) / 8, refill: time.Duration(cmp.Or(c.MaxAge, 30)) * day,
		clients: map[string]*share{},
	}
}

// place charges an event of size bytes to its client. s may be nil.
func (s *shares) place(ev *audit.Event, size int) place {
	client, limited := clientOfShare(ev)
	if s == nil || !limited {
		return inLog
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	c := s.of(client, now)
	if c.used, c.at = s.used(c, now), now; c.used+float64(size) <= s.burst {
		c.used += float64(size)
		return inLog
	}
	if now.Sub(c.since) >= day {
		c.kinds, c.since = map[kind]bool{}, now
	}
	k := kind{user: cut(ev.User.Username), verb: cut(ev.Verb)}
	if r := ev.ObjectRef; r != nil {
		k.resource, k.subresource, k.namespace = cut(r.Resource), cut(r.Subresource), cut(r.Namespace)
	}
	// A client can make up users, verbs and resources, but only so many kinds of requests succeed.
	hasRoom := len(c.kinds) < maxKinds
	if !hasRoom && !c.kinds[k] && ev.ResponseStatus != nil && ev.ResponseStatus.Code < http.StatusBadRequest {
		k.user, hasRoom = "", len(c.kinds) < maxSuccessfulKinds
	}
	if c.kinds[k] || !hasRoom {
		return inOverflow
	}
	c.kinds[k] = true
	return inBoth
}

func (s *shares) used(c *share, now time.Time) float64 {
	return max(0, c.used-s.burst*float64(now.Sub(c.at))/float64(s.refill))
}

func (s *shares) of(client string, now time.Time) *share {
	if s.clients[client] == nil && len(s.clients) >= maxShares {
		if now.Sub(s.swept) >= time.Minute {
			maps.DeleteFunc(s.clients, func(_ string, c *share) bool { return s.used(c, now) == 0 })
			s.swept = now
		}
		if len(s.clients) >= maxShares {
			client = ""
		}
	}
	if s.clients[client] == nil {
		s.clients[client] = &share{at: now}
	}
	return s.clients[client]
}

// clientOfShare returns whose share an event counts for. A tenant can make any number of service accounts, and anybody can
// use many addresses, so these count together. Administrators have no limit.
func clientOfShare(ev *audit.Event) (client string, limited bool) {
	u := &ev.User
	if slices.Contains(u.Groups, user.SystemPrivilegedGroup) {
		if u = ev.ImpersonatedUser; u == nil {
			return "", false
		}
	}
	if strings.HasPrefix(u.Username, serviceaccount.ServiceAccountUsernamePrefix) {
		return u.Username[:strings.LastIndex(u.Username, ":")], true
	}
	return cut(cmp.Or(u.Username, user.Anonymous)), true
}
