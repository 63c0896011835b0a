package node

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
)

func TestValidateAddresses(t *testing.T) {
	for text, want := range map[string]string{
		"192.0.2.1":             "",
		"192.0.2.1 2001:db8::1": "",
		"192.0.2.1 192.0.2.2":   "at most one address per family",
		"0.0.0.0":               "0.0.0.0 is not an address of this box",
		"192.0.2.1 ::":          ":: is not an address of this box",
	} {
		var ips []netip.Addr
		for ip := range strings.FieldsSeq(text) {
			ips = append(ips, netip.MustParseAddr(ip))
		}
		err := errors.Join(Validate("box", ips)...)
		if (err != nil) != (want != "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestNameIn(t *testing.T) {
	host, err := HostName()
	if err != nil {
		t.Skip(err)
	}
	for name, tc := range map[string]struct {
		had, given, want, err string
	}{
		"first start, named":        {"", "box", "box", ""},
		"first start":               {"", "", host, ""},
		"the host name has changed": {"old", "", "old", ""},
		"the same":                  {"box", "box", "box", ""},
		"another one":               {"box", "cat", "", `belongs to node "box", start it with --node-name box`},
	} {
		got, err := NameIn("/data", tc.had, tc.given)
		if tc.err != "" {
			if err == nil || !strings.Contains(err.Error(), tc.err) {
				t.Errorf("%s: error %v", name, err)
			}
			continue
		}
		if err != nil || got != tc.want {
			t.Errorf("%s: %q, %v; want %q", name, got, err, tc.want)
		}
	}
}

// TestNameFrom checks that boxes with usual host names that are not valid names can run a node.
func TestNameFrom(t *testing.T) {
	for host, want := range map[string]string{
		"box":                             "box",
		"Living-Room.LAN":                 "living-room.lan",
		"my_box":                          "my-box",
		"_box_.home.":                     "box.home",
		"büro":                            "b-ro",
		"a..b":                            "a.b",
		"(none)":                          "none",
		"___":                             "",
		"":                                "",
		strings.Repeat("long-", 20):       strings.Repeat("long-", 12) + "lon",
		strings.Repeat("x", 62) + ".home": strings.Repeat("x", 62),
	} {
		got := nameFrom(host)
		if got != want {
			t.Errorf("%q: %q, want %q", host, got, want)
		}
		if got != "" && checkName(got) != nil {
			t.Errorf("%q: %v", host, checkName(got))
		}
	}
}
