package migrate

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"skiff/test/migrate/standin"
)

// outage is the time from the last answer before the first failure to the first answer after the last one.
type outage struct{ began, ended time.Time }

// watch asks an application until ctx ends, and then until it answers.
func (l *lab) watch(ctx context.Context, url, hostname, want string) (o outage) {
	for failing := false; (ctx.Err() == nil || failing) && l.t.Context().Err() == nil; time.Sleep(250 * time.Millisecond) {
		got, _ := l.get(url, hostname, time.Second)
		switch {
		case got != want:
		case failing:
			o.ended = time.Now()
		case o.ended.IsZero():
			o.began = time.Now()
		}
		failing = got != want
	}
	return o
}

// TestDowntime moves 20 applications with 10 GiB in their volumes, and logs how long a client misses any of them. That
// depends on the machine, so it is not checked; on an idle one, it should be less than a minute.
func TestDowntime(t *testing.T) {
	slow(t)
	var apps []standin.App
	for i := range 20 {
		apps = append(apps, standin.App{Name: fmt.Sprint("app", i)})
	}
	l := newLab(t, apps...)
	l.inVolumes("fallocate -l 512M large; mkdir small; seq 1000 | split -l 1 - small/")
	l.fill()

	ctx, moved := context.WithCancel(t.Context())
	defer moved()
	ports, ingresses := make([]outage, len(apps)), make([]outage, len(apps))
	var watchers sync.WaitGroup
	for i, app := range apps {
		watchers.Go(func() { ports[i] = l.watch(ctx, l.urls[app.Name][0]+"/name", "", app.Name) })
		watchers.Go(func() {
			ingresses[i] = l.watch(ctx, fmt.Sprintf("http://%s/name", l.Addr), app.Name+".example", app.Name)
		})
	}
	started := time.Now()
	t.Log(l.Sh(migrate))
	took := time.Since(started)
	moved()
	l.awaitApplications()
	l.awaitIngresses()
	watchers.Wait()

	// The Ingresses of the stand-in do not answer, so they only count for the end.
	all := ports[0]
	for i := range apps {
		if ports[i].began.Before(all.began) {
			all.began = ports[i].began
		}
		for _, ended := range []time.Time{ports[i].ended, ingresses[i].ended} {
			if ended.After(all.ended) {
				all.ended = ended
			}
		}
	}
	downtime := all.ended.Sub(all.began)
	t.Logf("down for %.1f s: the first application failed %.1f s after the command began, which took %.1f s",
		downtime.Seconds(), all.began.Sub(started).Seconds(), took.Seconds())
	l.expectSkiff()
	l.expectRestarts(1)
}
