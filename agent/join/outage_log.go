package join

import (
	"log/slog"
	"time"
)

// logInterval is the interval between warnings about an unreachable server.
const logInterval = time.Minute

// outageLog logs when no server can be reached, repeats this once a minute with the reason, and
// logs when a server answers again. It is for nodes that are joining; package offline has its own
// for members.
type outageLog struct {
	log  *slog.Logger
	down bool
	said time.Time
}

func (o *outageLog) failed(server string, err error) {
	if o.down && time.Since(o.said) < logInterval {
		return
	}
	o.down, o.said = true, time.Now()
	o.log.Warn("the server cannot be reached, retrying", "server", server, "err", err)
}

func (o *outageLog) ok(server string) {
	if o.down {
		o.log.Info("the server is reachable again", "server", server)
	}
	o.down = false
}
