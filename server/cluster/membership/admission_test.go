package membership

import (
	"context"
	"strings"
	"testing"

	"skiff/internal/version"
	"skiff/server/cluster/join"
)

// TestCheckRelease tests the check with other versions of Kubernetes.
func TestCheckRelease(t *testing.T) {
	for other, want := range map[string]string{
		version.Kubernetes: "",
		"v1.37.99":         "",
		"v1.36.0":          "this machine's skiff implements Kubernetes v1.36.0, the cluster's " + version.Kubernetes + ": install the cluster's release here, or upgrade the cluster first",
		"v2.37.0":          "this machine's skiff implements Kubernetes v2.37.0, the cluster's " + version.Kubernetes + ": install the cluster's release here, or upgrade the cluster first",
		"new":              `invalid Kubernetes version "new"`,
	} {
		got := ""
		if err := checkRelease(other); err != nil {
			got = err.Error()
		}
		if !strings.HasSuffix(got, want) || (want == "") != (got == "") {
			t.Errorf("%s: %q, want %q", other, got, want)
		}
	}
}

// fixedServers is a Store with a list of servers.
type fixedServers struct {
	Store
	list []Member
}

func (f fixedServers) Servers(context.Context) []Member { return f.list }

// TestCheckName tests who may have a name. Server p is asked, and the Ready node n has the key "n".
func TestCheckName(t *testing.T) {
	type request = join.ServerJoinRequest
	for name, tc := range map[string]struct {
		up   string // the servers among p, q and r that answer
		r    request
		want string
	}{
		"a new box":                       {"pqr", request{Name: "new"}, ""},
		"a new box as a node":             {"pqr", request{Name: "n"}, "a node that is Ready"},
		"a new box as a server":           {"pqr", request{Name: "q"}, "taken by the server"},
		"an agent":                        {"pqr", request{Name: "n", Rejoin: true, NodeKey: []byte("n")}, ""},
		"an agent whose name was taken":   {"pqr", request{Name: "n", Rejoin: true, NodeKey: []byte("x"), Preview: true}, "another box"},
		"a server before it stops":        {"pqr", request{Name: "q", Rejoin: true, Preview: true}, ""},
		"a server that has stopped":       {"pr", request{Name: "q", Rejoin: true}, ""},
		"a server whose name was taken":   {"pqr", request{Name: "q", Rejoin: true}, "taken by the server"},
		"a server that the majority need": {"pq", request{Name: "q", Rejoin: true, Preview: true}, "not a quorum"},
		"the server itself":               {"pqr", request{Name: "p", Rejoin: true, Preview: true}, "p itself"},
	} {
		var servers fixedServers
		for _, id := range []string{"p", "q", "r"} {
			servers.list = append(servers.list, Member{ID: id, Voter: true, Reachable: strings.Contains(tc.up, id)})
		}
		err := Admission{
			Store: servers, Self: "p", NodeIsReady: func(name string) bool { return name == "n" },
			IsOtherBox: func(_ context.Context, name string, key []byte) (bool, error) {
				return name == "n" && string(key) != "n", nil
			},
		}.checkName(t.Context(), tc.r)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want %q", name, err, tc.want)
		}
	}
}
