package problems

import (
	"cmp"
	"slices"
	"time"

	"skiff/internal/protocol/health"
	"skiff/server/history"
)

const (
	// lastsAfter is how long a problem has to be there until it is worth a message. One that is expected gets rebootTime.
	lastsAfter, rebootTime = 25 * time.Second, 5 * time.Minute
	// overAfter is how long it has to be gone until it is over. That grows fourfold with each relapse within relapseTime.
	overAfter, relapseTime = 15 * time.Second, 2 * time.Hour
	// maxLasting and maxSightings bound the memory if problems keep changing their names.
	maxLasting, maxSightings = 400, 2000
	// maxShare keeps one namespace or node from taking all of that.
	maxShare = 40
)

// tracker decides which problems last, and when they are over. It only uses the monotonic clock.
type tracker struct {
	record func(history.Entry)
	// lasting has the problems by ID, as they were when they began to count.
	lasting map[string]health.Problem
	seen    map[string]*sighting
}

type sighting struct {
	// first and last span the reports that had the problem. excused is the last one in which it was expected.
	first, excused, last time.Time
	// relapses counts how often it has come back.
	relapses int
}

// newTracker continues where an earlier one has stopped. Its problems get time to show again.
func newTracker(lasting map[string]health.Problem, record func(history.Entry)) *tracker {
	t := &tracker{record, lasting, map[string]*sighting{}}
	for id := range lasting {
		t.seen[id] = &sighting{last: time.Now().Add(time.Minute)}
	}
	return t
}

// update takes the next report. While settling, that may lack problems which are still there.
func (t *tracker) update(r *health.Report, settling bool) {
	now := time.Now()
	for _, p := range r.Problems {
		t.see(p, now)
	}
	for id, s := range t.seen {
		p, lasts := t.lasting[id]
		switch gone := now.Sub(s.last); {
		case lasts && (settling || r.Hidden[id] && len(t.lasting) < maxLasting):
			s.last = now
		case lasts && gone > overAfter<<(2*min(s.relapses, 4)):
			delete(t.lasting, id)
			s.relapses++
			t.record(history.Solved(p))
		case !lasts && gone > overAfter && (s.relapses == 0 || gone > relapseTime || len(t.seen) > maxSightings):
			delete(t.seen, id)
		}
	}
}

func (t *tracker) see(p health.Problem, now time.Time) {
	id := p.ID()
	s := cmp.Or(t.seen[id], &sighting{})
	if now.Sub(s.last) > overAfter+period {
		s.first, s.excused = now, now
	}
	if t.seen[id], s.last = s, now; p.Expected {
		s.excused = now
	}
	if _, lasts := t.lasting[id]; lasts || now.Sub(s.excused) < lastsAfter && now.Sub(s.first) < rebootTime || t.isCrowded(p.Subject) {
		return
	}
	const maxApplications = 20
	p.Applications, p.Objects = slices.Clone(p.Applications[:min(len(p.Applications), maxApplications)]), nil
	t.lasting[id] = p.Public()
	t.record(history.Found(p))
}

// isCrowded reports whether there is no room for another problem of a subject.
func (t *tracker) isCrowded(subject health.Object) bool {
	share := 0
	for _, p := range t.lasting {
		if p.Subject == subject || subject.Namespace != "" && p.Subject.Namespace == subject.Namespace {
			share++
		}
	}
	return share >= maxShare || len(t.lasting) >= maxLasting && subject.Namespace != ""
}
