package cronjob

import (
	"fmt"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"

	"skiff/internal/kube/seconds"
)

// schedule computes start times. Next returns the first one after the given time.
type schedule interface{ Next(time.Time) time.Time }

// parse parses a schedule. An empty zone means the server's time zone. The cron library panics on
// some malformed zones.
func parse(spec, zone string) (s schedule, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("invalid schedule format: %v", p)
		}
	}()
	if zone != "" && !strings.Contains(spec, "TZ") {
		spec = "TZ=" + zone + " " + spec
	}
	return cron.ParseStandard(spec)
}

// mostRecentScheduleTime returns the latest start time that is not after now, or zero if there is
// none since the last start, and the number of missed start times. It ignores times before since.
func mostRecentScheduleTime(c *batchv1.CronJob, since, now time.Time, s schedule) (time.Time, int64) {
	from := c.CreationTimestamp.Time
	if c.Status.LastScheduleTime != nil {
		from = c.Status.LastScheduleTime.Time
	}
	if since.After(from) {
		from = since
	}
	if d := c.Spec.StartingDeadlineSeconds; d != nil {
		if earliest := now.Add(-seconds.Duration(*d)); earliest.After(from) {
			from = earliest
		}
	}
	first := s.Next(from)
	if first.IsZero() || now.Before(first) {
		return time.Time{}, 0
	}
	second := s.Next(first)
	if second.IsZero() || now.Before(second) {
		return first, 1
	}
	// After a long outage there may be millions of start times. Begin close to now, based on the
	// interval between the first two, and look further back if the schedule has gaps.
	gap := max(second.Sub(first), time.Second)
	missed := int64(now.Sub(first)/gap) + 1
	for back := gap; ; back *= 2 {
		start := now.Add(-back)
		if !start.After(first) {
			start = first.Add(-time.Second)
		}
		var last time.Time
		for t := s.Next(start); !t.IsZero() && !t.After(now); t = s.Next(t) {
			last = t
		}
		if !last.IsZero() {
			return last, missed
		}
	}
}

// jobName returns the job's name, which is unique per minute of the schedule, so that no job is
// created twice.
func jobName(c *batchv1.CronJob, at time.Time) string {
	return fmt.Sprintf("%s-%d", c.Name, at.Unix()/60)
}
