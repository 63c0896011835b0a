package memory

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestSettle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		released := 0
		releaseLater(func() error { released++; return errors.New("a kernel without /proc") })
		synctest.Sleep(startupTime - time.Nanosecond)
		if released != 0 {
			t.Error("released during the startup work")
		}
		synctest.Sleep(time.Hour)
		if released != 1 {
			t.Errorf("released %d times, want once", released)
		}
	})
}
