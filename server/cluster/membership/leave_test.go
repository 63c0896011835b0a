package membership

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/internal/files/datadir"
	"skiff/internal/pki"
	"skiff/server/api/adminapi"
	"skiff/store/rpc"
)

// ownPort is where the running server q answers, and closedPort where nobody does.
const ownPort, closedPort = "127.0.0.1:6443", "127.0.0.1:1"

// answers has a list of servers or an error for each address.
type answers map[string]any

func (a answers) Servers(_ context.Context, address string) ([]Member, error) {
	switch answer := a[address].(type) {
	case []Member:
		return answer, nil
	case error:
		return nil, answer
	}
	return nil, errors.New("no route to host")
}

func (answers) Close() error { return nil }

// newLeaver returns that of the running server q.
func newLeaver(t *testing.T, a answers) *Leaver {
	t.Helper()
	dir := t.TempDir()
	if _, err := pki.Open(pki.Config{Dir: datadir.PKI(dir)}); err != nil {
		t.Fatal(err)
	}
	l, err := NewLeaver(dir, datadir.Marker{Node: "q"}, true)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l.peers = a
	return l
}

// serve starts another server of l's cluster, and returns its address.
func serve(t *testing.T, l *Leaver, handler http.Handler) string {
	t.Helper()
	certificate, err := l.pki.Certificate(pki.APIServer(pki.ServerNames{}))
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(handler)
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.TLS = &tls.Config{GetCertificate: certificate.GetCertificate, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: l.pki.Client.Pool()}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestPlace(t *testing.T) {
	p, q, w := Member{ID: "p", Address: "p:1"}, Member{ID: "q", Address: "q:1"}, Member{ID: "w", Address: "w:1", Witness: true}
	all := []Member{p, q, w}
	for name, tc := range map[string]struct {
		answers answers
		want    string
	}{
		"the only server":           {answers{ownPort: []Member{q}}, "{true [] []}"},
		"one of three":              {answers{ownPort: all, p.Address: all}, "{true [p] [w]}"},
		"the others are down":       {answers{ownPort: all}, "{true [p] [w]}"},
		"it was removed":            {answers{ownPort: all, w.Address: []Member{p, w}}, "{false [p] [w]}"},
		"the others were restored":  {answers{ownPort: all, p.Address: rpc.ErrClusterMismatch}, "{false [p] [w]}"},
		"its half has given way":    {answers{ownPort: all, p.Address: []Member{{ID: "p", Superseded: "by r"}, q, w}}, "{false [] []}"},
		"only its witness knows":    {answers{ownPort: all, w.Address: []Member{p, q, {ID: "w", Superseded: "by r"}}}, "{false [] []}"},
		"its name has a new holder": {answers{ownPort: all, p.Address: []Member{p, {ID: "q", Address: "new:1"}}}, "{false [p] []}"},
	} {
		if got, err := newLeaver(t, tc.answers).Place(t.Context()); fmt.Sprint(got) != tc.want || err != nil {
			t.Errorf("%s: %v, %v, want %s", name, got, err, tc.want)
		}
	}
	if got, err := newLeaver(t, nil).Place(t.Context()); err == nil {
		t.Errorf("a server that does not answer has the place %v", got)
	}
}

func TestLeave(t *testing.T) {
	electing, gone := errors.New("no leader"), &apierrors.StatusError{}
	gone.ErrStatus.Status, gone.ErrStatus.Code, gone.ErrStatus.Reason = "Failure", http.StatusNotFound, "NotFound"
	for name, tc := range map[string]struct {
		responses []error
		want      string // whether the Node was deleted, and whether it has failed
	}{
		"at once":                {[]error{nil}, "true false"},
		"after an election":      {[]error{electing, electing, nil}, "true false"},
		"the response was lost":  {[]error{electing, gone}, "false false"},
		"the cluster needs it":   {[]error{refused("needed")}, "false true"},
		"refused after electing": {[]error{electing, refused("needed")}, "false true"},
	} {
		l := newLeaver(t, nil)
		var requests atomic.Int32
		address := serve(t, l, adminapi.Handler(func(r *http.Request) (any, error) {
			if r.Method != http.MethodDelete || r.URL.Path != Path+"q" {
				t.Errorf("%s: %s %s", name, r.Method, r.URL)
			}
			return Removal{Node: true}, tc.responses[min(int(requests.Add(1)), len(tc.responses))-1]
		}))
		l.others = []Member{{ID: "w", Address: address, Witness: true}, {ID: "down", Address: closedPort}, {ID: "p", Address: address}}
		removal, err := l.Leave(t.Context())
		if got := fmt.Sprint(removal.Node, err != nil); got != tc.want || int(requests.Load()) != len(tc.responses) {
			t.Errorf("%s: %+v, %v after %d requests", name, removal, err, requests.Load())
		}
	}
}

func TestLeaveWithoutAnswer(t *testing.T) {
	l := newLeaver(t, nil)
	l.others = []Member{{ID: "p", Address: closedPort}, {ID: "w", Address: closedPort, Witness: true}}
	_, err := l.Leave(t.Context())
	if silent, ok := errors.AsType[*SilentError](err); !ok || len(silent.Servers) != 1 {
		t.Errorf("got %v, want that only p is silent", err)
	}
}

func TestDemote(t *testing.T) {
	q := Member{ID: "q", Address: "q:1", Reachable: true}
	l := newLeaver(t, answers{ownPort: []Member{q}})
	c := &fakeCluster{}
	address := serve(t, l, c.members())

	c.servers = []Member{q}
	if _, err := l.PlaceAt(t.Context(), address); err == nil {
		t.Error("the last server can become an agent")
	}
	c.servers = []Member{{ID: "p", Address: address}, {ID: "q", Address: "new:1", Reachable: true}}
	if _, err := l.PlaceAt(t.Context(), address); !errors.Is(err, ErrNameTaken) {
		t.Errorf("with another server of that name: %v", err)
	}
	if _, err := newLeaver(t, nil).PlaceAt(t.Context(), address); !errors.Is(err, ErrUntrusted) {
		t.Errorf("with other CAs: %v", err)
	}
	c.servers[1] = q
	if place, err := l.PlaceAt(t.Context(), address); !place.Member || err != nil {
		t.Fatalf("%+v, %v", place, err)
	}
	full := errors.New("the disk is full")
	if _, err := l.Demote(t.Context(), func() ([]byte, error) { return nil, full }); !errors.Is(err, full) || c.changes != nil {
		t.Errorf("without a key: %v after %q", err, c.changes)
	}
	_, err := l.Demote(t.Context(), func() ([]byte, error) { return []byte("key"), nil })
	if err != nil || !slices.Equal(c.changes, []string{"record key", "remove q", "keep node"}) {
		t.Errorf("%v after %q", err, c.changes)
	}
}
