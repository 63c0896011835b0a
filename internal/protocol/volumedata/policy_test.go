package volumedata

import (
	"testing"
	"time"
)

func TestPolicy(t *testing.T) {
	type values = map[string]string
	for i, c := range []struct {
		class, claim values
		holds        func(Policy) bool
		invalid      bool
	}{
		{nil, nil, func(p Policy) bool { return !p.NoBackup && !p.Standby && p.MaxFreeze > 0 }, false},
		{values{"backup": "false"}, values{"skiff/backup": "true", "skiff/backup-interval": "weekly"}, func(p Policy) bool { return !p.NoBackup && p.Interval == 168*time.Hour }, false},
		{values{"failover": "automatic"}, values{"skiff/standby-interval": "1h"}, func(p Policy) bool { return p.Standby && p.Automatic && p.MaxAge == 3*time.Hour }, false},
		{values{"failover": "automatic"}, values{"skiff/standby": "false"}, func(p Policy) bool { return !p.Standby && !p.Automatic }, false},
		{values{"failover": "automatic"}, values{"skiff/failover": "auto"}, func(p Policy) bool { return p.Automatic }, true},
		{nil, values{"skiff/backup": "no"}, func(p Policy) bool { return !p.NoBackup }, true},
		{nil, values{"skiff/backup-keep": "daily=0"}, func(p Policy) bool { return p.Keep == Retention{} }, true},
		{nil, values{"skiff/standby-interval": "1ms"}, func(p Policy) bool { return !p.Standby }, true},
	} {
		if p, err := PolicyOf(c.class, c.claim); !c.holds(p) || (err != nil) != c.invalid {
			t.Errorf("case %d: %+v, %v", i, p, err)
		}
	}
	for key, want := range map[string]int{"skiff/standby": 0, "skiff/stand-by": 1, "skiff.io/standby": 1, "skiff/prune": 0, "standby": 0} {
		if got := Warnings(values{key: "true"}); len(got) != want {
			t.Errorf("%s: %q", key, got)
		}
	}
}

// TestRetention makes a backup each hour for a year, and then one with a clock that is far off.
func TestRetention(t *testing.T) {
	r, _ := ParseRetention(DefaultRetention)
	var times []time.Time
	add := func(at time.Time) {
		all := append(times, at)
		times = nil
		for i, keep := range r.Keeps(all) {
			if keep {
				times = append(times, all[i])
			}
		}
	}
	now := time.Date(2026, 1, 15, 0, 0, 0, 0, time.UTC)
	for range 365 * 24 {
		now = now.Add(time.Hour)
		add(now)
	}
	if len(times) < 35 || len(times) > 41 || times[0].Month() != time.August || now.Sub(times[len(times)-24]) != 23*time.Hour {
		t.Fatalf("kept %v", times)
	}
	for _, wrong := range []time.Time{time.Unix(0, 0), now.AddDate(30, 0, 0)} {
		before := len(times)
		if add(wrong); len(times) < before-3 || !times[len(times)-1].Equal(wrong) {
			t.Errorf("after one in %d, %d of %d are left", wrong.Year(), len(times), before)
		}
	}
}
