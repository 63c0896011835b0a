package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"skiff/server/cluster/membership"
)

// TestWriteServers checks that BEHIND is only shown for servers that answer, and while there is a
// leader.
func TestWriteServers(t *testing.T) {
	now := time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
	one := membership.Member{ID: "one", Address: "192.0.2.1:6443", Voter: true, Leader: true, Reachable: true}
	two := membership.Member{ID: "two", Address: "192.0.2.2:6443", Voter: true, Reachable: true, Behind: 7}
	three := membership.Member{ID: "three", Address: "192.0.2.3:6443", Voter: true, LastSeen: now.Add(-time.Hour)}
	small := membership.Member{ID: "small", Address: "192.0.2.4:6443", Voter: true, Witness: true, LastSeen: now.Add(-time.Hour)}
	spare := membership.Member{ID: "spare", Address: "192.0.2.5:6443", Witness: true, Reachable: true}
	standby := membership.Member{ID: "six", Address: "192.0.2.6:6443"}
	leaderless := one
	leaderless.Leader = false
	for _, c := range []struct {
		list []membership.Member
		want string
	}{
		{[]membership.Member{one, two, three}, `
NAME    ADDRESS          ROLE     SEEN      BEHIND
one     192.0.2.1:6443   leader   now       0
two     192.0.2.2:6443   voter    now       7
three   192.0.2.3:6443   voter    60m ago   unknown
`},
		{[]membership.Member{one, small, spare, standby}, `
NAME    ADDRESS          ROLE              SEEN      BEHIND
one     192.0.2.1:6443   leader            now       0
small   192.0.2.4:6443   witness           60m ago   unknown
spare   192.0.2.5:6443   standby witness   now       0
six     192.0.2.6:6443   standby           unknown   unknown
`},
		{[]membership.Member{leaderless, three}, `
NAME    ADDRESS          ROLE    SEEN      BEHIND
one     192.0.2.1:6443   voter   now       unknown
three   192.0.2.3:6443   voter   60m ago   unknown
`},
	} {
		var out strings.Builder
		if err := writeServers(&out, c.list, now); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(c.want, "\n"+out.String()); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
	}
}
