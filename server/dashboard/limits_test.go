package dashboard

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
)

func TestLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits()
		for _, c := range []struct {
			addresses string
			want      int
		}{
			{"192.0.2.1:%d", clientBurst},
			{"[2001:db8::%x]:1", clientBurst}, // one network
			{"[2001:db8:1:%x::]:1", (fullClients - 2) * clientBurst},
		} {
			allowed := 0
			for i := range 5000 {
				if l.allow(&http.Request{RemoteAddr: fmt.Sprintf(c.addresses, i+1)}) {
					allowed++
				}
			}
			if allowed != c.want {
				t.Errorf("%s: %d requests were allowed, want %d", c.addresses, allowed, c.want)
			}
		}
	})
}
