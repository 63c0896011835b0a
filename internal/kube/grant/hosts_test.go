package grant

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// claimsOf parses NAMESPACE:HOST[:GUEST]. ** is a wildcard for several labels.
func claimsOf(text string) (claims []Claim) {
	for item := range strings.FieldsSeq(text) {
		parts := strings.Split(item, ":")
		claims = append(claims, Claim{Namespace: parts[0], Host: strings.Replace(parts[1], "**", "*", 1), Deep: strings.HasPrefix(parts[1], "**"), Guests: parts[2:]})
	}
	return claims
}

func describe(h *Hosts) string {
	var items []string
	for _, host := range slices.Sorted(maps.Keys(h.Owners)) {
		items = append(items, h.Owners[host].Namespace+":"+host)
	}
	return strings.Join(items, " ")
}

func TestAssignHosts(t *testing.T) {
	for name, tc := range map[string]struct {
		before, claims string
		// later is the time between the first assignment without the claims of before, and the result.
		later    time.Duration
		assigned map[string]string
		want     string
	}{
		"oldest":              {claims: "a:x.test b:x.test", want: "a:x.test"},
		"edited":              {before: "b:x.test", claims: "a:x.test b:x.test", later: 2 * Hold, want: "b:x.test"},
		"below":               {claims: "a:*.test b:x.test b:y.x.test", want: "a:*.test b:y.x.test"},
		"far below":           {claims: "a:**.test b:y.x.test b:*.x.test", want: "a:*.test"},
		"guest below":         {claims: "a:*.test:b b:x.test c:y.test", want: "a:*.test b:x.test"},
		"two lists of guests": {claims: "a:*.test:b a:*.test:c b:x.test c:y.test", want: "a:*.test b:x.test c:y.test"},
		"above":               {claims: "a:x.test b:*.test", want: "a:x.test"},
		"far above":           {claims: "a:y.x.test b:**.test c:*.test", want: "c:*.test a:y.x.test"},
		"above a wildcard":    {claims: "a:*.x.test b:**.test", want: "a:*.x.test"},
		"guest above":         {claims: "a:x.test:* b:*.test", want: "b:*.test a:x.test"},
		"replaced":            {before: "a:x.test", claims: "b:x.test b:*.test", later: Hold - time.Second, want: "a:x.test"},
		"replaced, below":     {before: "a:*.test", claims: "b:x.test", want: "a:*.test"},
		"given up":            {before: "a:x.test", claims: "b:x.test", later: Hold, want: "b:x.test"},
		"assigned":            {before: "a:x.test", claims: "a:x.test", assigned: map[string]string{"x.test": "b"}, want: "b:x.test"},
		"assigned above":      {before: "a:x.test", claims: "a:x.test a:y.test b:*.test", assigned: map[string]string{"*.test": "b"}, want: "b:*.test a:x.test"},
		"all hosts are open":  {claims: "a: b:", want: ""},
	} {
		r := HostRequests{Now: now, Claims: claimsOf(tc.before)}
		r.Previous, r.Claims, r.Assigned = AssignHosts(r).Owners, claimsOf(tc.claims), tc.assigned
		r.Previous, r.Now = AssignHosts(r).Owners, now.Add(tc.later)
		if got := describe(AssignHosts(r)); got != tc.want {
			t.Errorf("%s: the owners are %q, want %q", name, got, tc.want)
		}
	}
}

// TestOverlapsStay checks that an upgrade takes nothing from a wildcard that an older version has granted above another's host.
func TestOverlapsStay(t *testing.T) {
	previous := map[string]Owner{"x.test": {Namespace: "a"}, "*.test": {Namespace: "b"}}
	h := AssignHosts(HostRequests{Now: now, Previous: previous, Claims: claimsOf("b:*.test b:x.test")})
	if _, _, ok := h.Check("*.test", false, "b"); !ok {
		t.Error("the wildcard is lost")
	}
	if _, owner, ok := h.Check("x.test", false, "b"); ok || owner.Namespace != "a" {
		t.Errorf("the host below it belongs to %q", owner.Namespace)
	}
}

func TestHoldAfterClockWasSetBack(t *testing.T) {
	h := AssignHosts(HostRequests{Now: now, Previous: map[string]Owner{"x.test": {Namespace: "a", Until: now.AddDate(9, 0, 0)}}})
	if got := h.NextRelease(); !got.Equal(now.Add(Hold)) {
		t.Errorf("the host is held until %v", got)
	}
}

func TestMaxHosts(t *testing.T) {
	var r HostRequests
	for i := range MaxHosts + 1 {
		r.Claims = append(r.Claims, Claim{Namespace: "a", Host: fmt.Sprintf("h%d.test", i)})
	}
	h := AssignHosts(r)
	if _, owner, ok := h.Check(r.Claims[MaxHosts].Host, false, "a"); ok || owner.Namespace != "" || len(h.Owners) != MaxHosts {
		t.Errorf("%d hosts, the next one granted: %v", len(h.Owners), ok)
	}
}
