package e2e

import (
	"errors"
	"strings"
	"testing"
	"time"

	"skiff/test/e2e/host"
	"skiff/test/script"
)

// eventualTimeout has room for a loaded machine.
const eventualTimeout = time.Minute

// eventually fails the test if check does not succeed in time.
func eventually(t *testing.T, wanted string, check func() error) {
	t.Helper()
	for begin := time.Now(); ; script.Pause(begin) {
		err := check()
		if err == nil {
			return
		}
		if time.Since(begin) > eventualTimeout {
			t.Fatalf("timeout after %s: %s: %v", eventualTimeout, wanted, err)
		}
	}
}

// createsConfigMap returns a check that a server accepts a write. An attempt that fails during an election
// may still have been committed, so the next one can find the ConfigMap there.
func createsConfigMap(h *host.Host, args ...string) func() error {
	return func() error {
		if r := h.Run("kubectl", append([]string{"create", "configmap"}, args...)...); r.Code != 0 && !strings.Contains(r.Stderr, "already exists") {
			return errors.New(r.Stderr)
		}
		return nil
	}
}
