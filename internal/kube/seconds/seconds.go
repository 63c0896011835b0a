// Package seconds converts the API's numbers of seconds to durations. Users can set most of them to any
// int64, and a plain multiplication would overflow into the past.
package seconds

import "time"

// limit is a century. A few such durations can still be added.
const limit = 100 * 365 * 24 * 60 * 60

// Duration returns n seconds, or a century if that is shorter.
func Duration(n int64) time.Duration {
	return time.Duration(min(max(n, -limit), limit)) * time.Second
}
