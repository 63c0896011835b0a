package networkpolicyfeed

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"time"

	"k8s.io/apiserver/pkg/endpoints/request"

	"skiff/internal/chans"
	"skiff/internal/protocol/networkpolicy"
)

const (
	// maxWait ends a request without a change, so that its client is authenticated again.
	maxWait = 30 * time.Minute
	// writeTimeout is the time that a client has to read an update.
	writeTimeout = 5 * time.Minute
	// maxRequests limits the open requests of a user. A node needs one, but those of broken connections stay for a while.
	maxRequests = 8
)

// ServeHTTP serves networkpolicy.Path. The caller authenticates and authorizes the client.
func (f *Feed) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		http.Error(w, "only GET is allowed", http.StatusMethodNotAllowed)
		return
	}
	client := ""
	if u, ok := request.UserFrom(r.Context()); ok {
		client = u.GetName()
	}
	defer f.count(client, -1)
	if f.count(client, 1) > maxRequests {
		http.Error(w, "this user has too many open requests for network policies", http.StatusTooManyRequests)
		return
	}
	if !f.awaitReady(r) {
		http.Error(w, "the server is shutting down", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	query, control := r.URL.Query(), http.NewResponseController(w)
	update, changed := f.log.since(query.Get("since"))
	if changed != nil && query.Get("wait") == "true" {
		_ = control.Flush() // clients limit the time until the headers
		select {
		case <-changed:
		case <-time.After(maxWait):
		case <-f.done:
		case <-r.Context().Done():
			return
		}
		update, _ = f.log.since(query.Get("since"))
	}
	_ = control.SetWriteDeadline(time.Now().Add(writeTimeout)) // only real connections have deadlines
	write(w, update)
}

// count changes the number of a client's open requests, and returns it.
func (f *Feed) count(client string, delta int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := f.clients[client] + delta
	if f.clients[client] = n; n == 0 {
		delete(f.clients, client)
	}
	return n
}

// awaitReady reports whether the log is complete and still being updated.
func (f *Feed) awaitReady(r *http.Request) bool {
	select {
	case <-f.ready:
	case <-f.done:
	case <-r.Context().Done():
		return false
	}
	return !chans.IsClosed(f.done)
}

// write encodes an update without a copy of all objects, which every node would need at the same time. Keys
// are names of API objects, which Go and JSON quote in the same way.
func write(w io.Writer, u networkpolicy.Update) {
	out := bufio.NewWriter(w)
	fmt.Fprintf(out, `{"version":%q,"full":%t,"objects":{`, u.Version, u.Full)
	separator := ""
	for key, value := range u.Objects {
		if value == nil {
			value = []byte("null")
		}
		fmt.Fprintf(out, "%s%q:%s", separator, key, value)
		separator = ","
	}
	fmt.Fprintln(out, "}}")
	_ = out.Flush() // the client may be gone
}
