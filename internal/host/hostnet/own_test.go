package hostnet

import (
	"net/netip"
	"strings"
	"testing"
)

func TestCheckOwn(t *testing.T) {
	b := newBox(t)
	b.add(b.cable("eth0", true), "192.0.2.5/24")
	for text, want := range map[string]string{
		"192.0.2.5": "", "127.0.0.1": "", "::1": "", "127.0.0.5": "", "0.0.0.0": "",
		"192.0.2.6": "node-ip: this box has no address 192.0.2.6",
	} {
		err := CheckOwn("node-ip", netip.MustParseAddr(text))
		if want == "" && err != nil || want != "" && (err == nil || !strings.HasPrefix(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
