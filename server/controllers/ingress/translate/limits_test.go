package translate

import (
	"fmt"
	"strings"
	"testing"
)

func repeated(format string, n int) string {
	items := make([]string, n)
	for i := range items {
		items[i] = fmt.Sprintf(format, i)
	}
	return "[" + strings.Join(items, ",") + "]"
}

// TestAttachmentsAreLimited has routes that each attach 16 hosts to 64 listeners, 32 times.
func TestAttachmentsAreLimited(t *testing.T) {
	c := newCluster(t)
	c.add("{kind: Gateway, metadata: {name: g}, spec: {gatewayClassName: skiff, listeners: " + repeated("{name: l%[1]d, protocol: HTTP, port: 20%02[1]d}", 64) + "}}")
	parents := strings.Repeat("{name: g},", 32)
	for i := range 20 {
		c.add(fmt.Sprintf("{kind: HTTPRoute, metadata: {name: r%d}, spec: {parentRefs: [%s], hostnames: %s}}", i, parents, repeated("h%d.test", 16)))
	}
	hosts := 0
	for _, r := range Translate(c.Input).Routes {
		for _, p := range r.parents {
			for _, a := range p.attachments {
				hosts += len(a.hosts)
			}
		}
	}
	if hosts < maxAttached || hosts > maxAttached+16*64 {
		t.Errorf("%d hosts are attached, want about %d", hosts, maxAttached)
	}
}
