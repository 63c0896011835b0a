package migrate

import (
	"os"
	"testing"
)

// slow skips a test outside of its suite.
func slow(t *testing.T) {
	t.Helper()
	if os.Getenv("SKIFF_MIGRATE") == "" {
		t.Skip("takes minutes; run make test-migrate")
	}
}
