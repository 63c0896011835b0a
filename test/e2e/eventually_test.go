package e2e

import (
	"testing"
	"time"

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
