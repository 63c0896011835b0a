package volumedata

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// Retention says how many backups are kept for each of the periods. As in restic, only periods with a backup count. So no
// backup is lost to a wrong clock, or while the box is switched off.
type Retention [len(periods)]int

var periods = [...]string{"last", "hourly", "daily", "weekly", "monthly", "yearly"}

const (
	// DefaultRetention is the cluster's unless it is set.
	DefaultRetention = "last=5,hourly=24,daily=7,weekly=4,monthly=6"
	// RetentionExample describes the syntax.
	RetentionExample = "counts of up to 400, like " + DefaultRetention + ",yearly=1"
	maxKept          = 400
)

// ParseRetention parses a text like DefaultRetention. The latest backup is always kept.
func ParseRetention(text string) (r Retention, ok bool) {
	for part := range strings.SplitSeq(text, ",") {
		name, count, _ := strings.Cut(strings.TrimSpace(part), "=")
		n, err := strconv.Atoi(count)
		i := slices.Index(periods[:], name)
		if err != nil || i < 0 || n < 0 || n > maxKept {
			return Retention{}, false
		}
		r[i] = n
	}
	return r, r != Retention{}
}

// Keeps reports for each of the times of backups, in the order in which they were made, whether it stays.
func (r Retention) Keeps(times []time.Time) []bool {
	keep := make([]bool, len(times))
	var previous Retention
	for i, t := range slices.Backward(times) {
		t = t.UTC()
		year, week := t.ISOWeek()
		day := t.Year()*1000 + t.YearDay()
		for p, period := range (Retention{i + 1, day*100 + t.Hour(), day, year*100 + week, t.Year()*100 + int(t.Month()), t.Year()}) {
			if r[p] > 0 && (period != previous[p] || i == 0) { // while there is room, the oldest stays as well
				r[p], previous[p], keep[i] = r[p]-1, period, true
			}
		}
	}
	return keep
}
