package check

import (
	"context"
	"net"
	"strings"
	"time"
)

// DialRuntime returns an error unless something listens at the CRI socket of another container runtime.
func DialRuntime(endpoint string) error {
	conn, err := net.DialTimeout("unix", strings.TrimPrefix(endpoint, "unix://"), time.Second)
	if err == nil {
		conn.Close()
	}
	return err
}

// runtime only warns, because a node waits for its runtime.
func (b Box) runtime(context.Context) Result {
	if err := DialRuntime(b.RuntimeEndpoint); err != nil {
		return warn(err.Error(), "start the runtime, or correct container-runtime-endpoint")
	}
	return ok("%s", b.RuntimeEndpoint)
}
