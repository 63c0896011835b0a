package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"skiff/internal/files/datadir"
)

// TestLeaveOnce checks that an uninstall that has failed after it has left the cluster can be repeated: by then, the
// directory may lack what it takes to talk to the cluster.
func TestLeaveOnce(t *testing.T) {
	dir := t.TempDir()
	marker := &datadir.Marker{Role: datadir.Server, Node: "one", Store: "x"}
	b, err := json.Marshal(marker)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "version"), b, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := planLeaving(t.Context(), dir, marker, false, false); err == nil {
		t.Error("a server without its identities seems to have left its cluster")
	}
	lock, err := datadir.Lock(dir, datadir.Uninstall)
	if err != nil {
		t.Fatal(err)
	}
	lock.Close()
	again, err := planLeaving(t.Context(), dir, marker, false, false)
	if err != nil {
		t.Fatal(err)
	}
	defer again.close()
	if notes, err := again.run(t.Context()); err != nil || len(notes) > 0 {
		t.Errorf("%v, notes %q", err, notes)
	}
}
