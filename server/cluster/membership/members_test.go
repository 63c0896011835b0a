package membership

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"skiff/store/rpc"
)

// fakeCluster records what Members changes. It cannot do without the server needed, and fails to remove the server stuck.
type fakeCluster struct {
	servers []Member
	changes []string
}

func (c *fakeCluster) Servers(context.Context) []Member { return c.servers }

func (c *fakeCluster) Remove(_ context.Context, name string) error {
	err := map[string]error{"needed": rpc.ErrRefused, "stuck": errors.New("no leader")}[name]
	if err == nil {
		c.changes = append(c.changes, "remove "+name)
	}
	return err
}

// members is served by p. A restore has dropped the server former, and another machine has the Node taken.
func (c *fakeCluster) members() *Members {
	record := func(what string) func(context.Context, string) Removal {
		return func(context.Context, string) Removal {
			c.changes = append(c.changes, what)
			return Removal{Node: what == "delete node"}
		}
	}
	return &Members{
		Store: c, Self: "p", Removed: record("delete node"), Demoted: record("keep node"),
		LeftBehind: func(context.Context) ([]string, error) { return []string{"former"}, nil },
		IsOtherBox: func(_ context.Context, name string, _ []byte) (bool, error) { return name == "taken", nil },
		RecordKey: func(_ context.Context, _ string, key []byte) error {
			c.changes = append(c.changes, "record "+string(key))
			return nil
		},
	}
}

// TestMembers checks above all that a Node is only deleted once its server has been removed.
func TestMembers(t *testing.T) {
	const key = `{"nodeKey":"a2V5"}`
	for _, tc := range []struct {
		method, name, body string
		code               int
		changes            []string
	}{
		{"GET", "", "", http.StatusOK, nil},
		{"GET", "q", "", http.StatusBadRequest, nil},
		{"DELETE", "", "", http.StatusBadRequest, nil},
		{"DELETE", "q", "", http.StatusOK, []string{"remove q", "delete node"}},
		{"DELETE", "former", "", http.StatusOK, []string{"delete node"}},
		{"DELETE", "agent", "", http.StatusNotFound, nil},
		{"DELETE", "p", "", http.StatusConflict, nil},
		{"DELETE", "needed", "", http.StatusConflict, nil},
		{"DELETE", "stuck", "", http.StatusServiceUnavailable, nil},
		{"POST", "q", key, http.StatusOK, []string{"record key", "remove q", "keep node"}},
		{"POST", "former", key, http.StatusOK, []string{"record key", "keep node"}},
		{"POST", "needed", key, http.StatusConflict, []string{"record key"}},
		{"POST", "taken", key, http.StatusConflict, nil},
		{"POST", "q", "{", http.StatusBadRequest, nil},
	} {
		c := &fakeCluster{servers: []Member{{ID: "p"}, {ID: "q"}, {ID: "needed"}, {ID: "stuck"}}}
		w := httptest.NewRecorder()
		c.members().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), tc.method, Path+tc.name, strings.NewReader(tc.body)))
		if w.Code != tc.code || !slices.Equal(c.changes, tc.changes) {
			t.Errorf("%+v: %d after %q: %s", tc, w.Code, c.changes, w.Body)
		}
	}
}
