package memory

import (
	"log/slog"
	"time"
)

// startupTime is how long startup work continues after a process is ready: informers sync, and
// controllers and the node reconcile everything once. This takes about two seconds on a fast box.
const startupTime = 10 * time.Second

// ReleaseAfterStart must be called when a process is ready. It calls Release once, after the
// startup work, because memory that is released earlier would be needed again.
func ReleaseAfterStart() { releaseLater(Release) }

func releaseLater(release func() error) {
	time.AfterFunc(startupTime, func() {
		if err := release(); err != nil {
			slog.Warn("cannot release memory that is no longer needed", "err", err)
		}
	})
}

// ReleaseAfterWork calls Release some time after a rare burst of work, for processes that are
// otherwise idle.
func ReleaseAfterWork() { releaseLater(Release) }
