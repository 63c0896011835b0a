package problems

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skiff/internal/protocol/health"
	"skiff/server/history"
)

// TestTracker has a character for each report: the problem is there (x), expected (e), a symptom (s), or gone.
func TestTracker(t *testing.T) {
	for name, c := range map[string]struct{ reports, want string }{
		"passes":             {"xxx.....", ""},
		"lasts":              {"xxxxxx...", "Problem@3 Resolved@7"},
		"pauses":             {"xx.xx.xx", "Problem@3"},
		"becomes a symptom":  {"xxxxssssx", "Problem@3"},
		"flaps":              {"xxxx....xxxx....xxxx....xxxx.......", "Problem@3 Resolved@5 Problem@11 Resolved@34"},
		"a reboot":           {"eeeeeeeeeeeexx...", ""},
		"does not come back": {strings.Repeat("e", 32), "Problem@30"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []string
			began := time.Now()
			tracker := newTracker(map[string]health.Problem{}, func(e history.Entry) { got = append(got, fmt.Sprintf("%s@%d", e.Type, time.Since(began)/period)) })
			for _, state := range c.reports {
				p := health.Problem{Name: "A", Detail: "secret", Expected: state == 'e'}
				r := &health.Report{Hidden: map[string]bool{p.ID(): state == 's'}}
				if state == 'x' || state == 'e' {
					r.Problems = append(r.Problems, p)
				}
				if tracker.update(r, false); tracker.lasting[p.ID()].Detail != "" {
					t.Errorf("%s: the detail would be sent", name)
				}
				time.Sleep(period)
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("%s: got %s, want %s", name, got, c.want)
			}
		})
	}
}

func TestNobodyCrowdsOthersOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker, r := newTracker(map[string]health.Problem{}, func(history.Entry) {}), &health.Report{}
		for i := range maxLasting {
			r.Problems = append(r.Problems, health.Problem{Subject: health.Core("Pod", "loud", fmt.Sprint(i))}, health.Problem{Subject: health.Node("loud"), Instance: fmt.Sprint(i)})
		}
		quiet := health.Problem{Subject: health.Core("Pod", "quiet", "p")}
		r.Problems = append(r.Problems, quiet)
		for range 4 {
			tracker.update(r, false)
			time.Sleep(period)
		}
		if _, ok := tracker.lasting[quiet.ID()]; !ok || len(tracker.lasting) != 2*maxShare+1 {
			t.Errorf("%d problems last, the quiet one: %t", len(tracker.lasting), ok)
		}
	})
}
