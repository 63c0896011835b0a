package initsystem

import (
	"os"
	"path/filepath"
	"testing"
)

func TestShowOpenRCLog(t *testing.T) {
	own := filepath.Join(t.TempDir(), "skiff.log")
	if got := showOpenRCLog("skiff", own); got != "grep skiff /var/log/messages" {
		t.Errorf("with syslog: %s", got)
	}
	if err := os.WriteFile(own, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := showOpenRCLog("skiff", own); got != "cat "+own {
		t.Errorf("with a file of its own: %s", got)
	}
}
