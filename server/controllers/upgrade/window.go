package upgrade

import (
	"fmt"
	"slices"
	"time"
	_ "time/tzdata" // for systems without a time zone database
)

// Window is a maintenance window that recurs.
type Window struct {
	// Days are the days on which it opens: Mon, Tue, and so on. None means every day.
	Days []string `json:"days,omitempty"`
	// Start and End are times of the day, 02:00. If End is not after Start, it is on the next day.
	Start string `json:"start"`
	End   string `json:"end"`
	// TimeZone is a name in the IANA database, "" for UTC.
	TimeZone string `json:"timeZone,omitempty"`
}

var weekdays = []string{"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"}

// Opens returns when the window that has not closed by now opens, which is not after now while it is open. A nil
// window is always open. The error says what is wrong with the window.
func (w *Window) Opens(now time.Time) (time.Time, error) {
	if w == nil {
		return now, nil
	}
	zone, err := time.LoadLocation(w.TimeZone)
	if err != nil || zone == time.Local { // which may differ between servers
		return now, fmt.Errorf("the window's time zone %q is unknown: use a name like Europe/Berlin", w.TimeZone)
	}
	start, startErr := time.Parse("15:04", w.Start)
	end, endErr := time.Parse("15:04", w.End)
	if startErr != nil || endErr != nil {
		return now, fmt.Errorf("the window from %q to %q is invalid: use times like 02:00", w.Start, w.End)
	}
	for _, day := range w.Days {
		if !slices.Contains(weekdays, day) {
			return now, fmt.Errorf("the window's day %q is unknown: use Mon, Tue, Wed, Thu, Fri, Sat or Sun", day)
		}
	}
	overnight := 0
	if !end.After(start) {
		overnight = 1
	}
	year, month, today := now.In(zone).Date()
	for day := today - 1; ; day++ {
		weekday := weekdays[time.Date(year, month, day, 12, 0, 0, 0, zone).Weekday()]
		closes := time.Date(year, month, day+overnight, end.Hour(), end.Minute(), 0, 0, zone)
		if closes.After(now) && (len(w.Days) == 0 || slices.Contains(w.Days, weekday)) {
			return time.Date(year, month, day, start.Hour(), start.Minute(), 0, 0, zone), nil
		}
	}
}
