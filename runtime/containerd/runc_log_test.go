package containerd

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTrimRuncLog(t *testing.T) {
	l := Layout{State: t.TempDir()}
	log := filepath.Join(l.taskBundles(), "id", "log.json")
	if err := os.MkdirAll(filepath.Dir(log), 0o700); err != nil {
		t.Fatal(err)
	}
	for size, want := range map[int]int64{maxRuncLog: maxRuncLog, maxRuncLog + 1: 0} {
		if err := os.WriteFile(log, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
		l.trimRuncLog("id")
		if info, err := os.Stat(log); err != nil || info.Size() != want {
			t.Errorf("a log of %d bytes: %v, %v", size, info, err)
		}
	}
}
