package audit

import (
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"k8s.io/apiserver/pkg/apis/audit"
	"k8s.io/apiserver/pkg/authentication/user"
)

const (
	// Of each client, the first failuresEach failed requests in a period are logged immediately.
	// One more is logged at the end of the period, with the number of omitted ones.
	failuresEach = 10
	// maxClients is the number of clients counted separately in a period. All others share one
	// count.
	maxClients = 50
	// A period in which requests were omitted is followed by one of twice the length, up to
	// maxPeriod.
	minPeriod = time.Minute
	maxPeriod = time.Hour

	// omittedAnnotation contains the number of the client's failed requests that are not in the
	// log.
	omittedAnnotation = "skiff.io/omitted-failures"
)

// failureLimiter limits the logging of failed requests. Anybody can send them, and they could fill
// the disk or displace successful writes from the log.
type failureLimiter struct {
	// log logs an event.
	log func(*audit.Event)

	mu      sync.Mutex
	clients map[string]*clientFailures
	ends    time.Time
	period  time.Duration
	// timer ends a period in which requests were omitted.
	timer *time.Timer
}

type clientFailures struct {
	logged int
	// held is the first event that was not logged immediately, and omitted the number of those
	// after it.
	held    *audit.Event
	omitted int
}

func newFailureLimiter(log func(*audit.Event)) *failureLimiter {
	return &failureLimiter{log: log, clients: map[string]*clientFailures{}, period: minPeriod}
}

// isFailure reports whether an event describes a request that has failed (4xx) without an effect. If it was authorized,
// the deletion of a collection can fail halfway, the error of a patch can quote a Secret, and the status of a proxy is that of
// the pod or node, which has received the request.
func isFailure(ev *audit.Event) bool {
	if ev.ResponseStatus == nil || ev.ResponseStatus.Code < http.StatusBadRequest || ev.ResponseStatus.Code >= http.StatusInternalServerError {
		return false
	}
	patchesSecret := ev.Verb == "patch" && ev.ObjectRef != nil && ev.ObjectRef.Resource == "secrets"
	proxies := ev.ObjectRef != nil && ev.ObjectRef.Subresource == "proxy"
	return ev.Annotations[decisionAnnotation] != allowed || ev.Verb != "deletecollection" && !patchesSecret && !proxies
}

// take logs the event of a failed request, holds it until the end of the period, or only counts it.
func (f *failureLimiter) take(ev *audit.Event) {
	f.mu.Lock()
	c := f.client(ev)
	if c.logged < failuresEach {
		c.logged++
		f.mu.Unlock()
		f.log(ev)
		return
	}
	defer f.mu.Unlock()
	if c.held != nil {
		c.omitted++
		return
	}
	c.held = ev.DeepCopy()
	if f.timer == nil {
		f.timer = time.AfterFunc(time.Until(f.ends), f.end)
	}
}

// client returns the counts of the event's client in this period.
func (f *failureLimiter) client(ev *audit.Event) *clientFailures {
	if now := time.Now(); !now.Before(f.ends) && f.timer == nil {
		clear(f.clients)
		f.period, f.ends = minPeriod, now.Add(minPeriod)
	}
	key := clientOf(ev)
	if f.clients[key] == nil && len(f.clients) >= maxClients {
		key = ""
	}
	if f.clients[key] == nil {
		f.clients[key] = &clientFailures{}
	}
	return f.clients[key]
}

// clientOf returns the user, or the source address of an anonymous request. For IPv6, it returns
// the /64 prefix, because a client has at least that many addresses.
func clientOf(ev *audit.Event) string {
	if name := ev.User.Username; name != "" && name != user.Anonymous {
		return name
	}
	if len(ev.SourceIPs) == 0 {
		return ""
	}
	source := ev.SourceIPs[len(ev.SourceIPs)-1]
	if a, err := netip.ParseAddr(source); err == nil && a.Is6() {
		p, _ := a.Prefix(64)
		return p.String()
	}
	return source
}

// end ends a period in which requests were omitted, and starts a longer one.
func (f *failureLimiter) end() {
	f.mu.Lock()
	held := f.held()
	f.timer = nil
	f.period = min(2*f.period, maxPeriod)
	f.ends = time.Now().Add(f.period)
	f.mu.Unlock()
	for _, ev := range held {
		f.log(ev)
	}
}

// held returns the held events, annotated with the number of omitted ones, and resets all counts.
func (f *failureLimiter) held() (list []*audit.Event) {
	for _, c := range f.clients {
		if c.held == nil {
			continue
		}
		if c.omitted > 0 {
			if c.held.Annotations == nil {
				c.held.Annotations = map[string]string{}
			}
			c.held.Annotations[omittedAnnotation] = strconv.Itoa(c.omitted)
		}
		list = append(list, c.held)
	}
	clear(f.clients)
	return list
}

// close logs the held events.
func (f *failureLimiter) close() {
	f.mu.Lock()
	if f.timer != nil {
		f.timer.Stop()
	}
	held := f.held()
	f.mu.Unlock()
	for _, ev := range held {
		f.log(ev)
	}
}
