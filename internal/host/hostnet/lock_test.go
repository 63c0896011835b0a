package hostnet

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"skiff/internal/host/netnstest"
)

func TestClaim(t *testing.T) {
	netnstest.Enter(t)
	dir := filepath.Join(t.TempDir(), "run")
	// A socket that any pod in the host's network can open must not matter.
	taken, err := net.Listen("unix", "@skiff-node")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	claim, err := lockNetworkIn(dir)
	if err != nil {
		t.Fatal(err)
	}
	var claimed *InUseError
	if _, err := lockNetworkIn(dir); !errors.As(err, &claimed) || claimed.PID != os.Getpid() {
		t.Errorf("a second claim: %v", err)
	}
	t.Run("elsewhere", func(t *testing.T) {
		netnstest.Enter(t)
		other, err := lockNetworkIn(dir)
		if err != nil {
			t.Fatalf("in another namespace: %v", err)
		}
		if err := other.Close(); err != nil {
			t.Error(err)
		}
	})
	files, err := os.ReadDir(dir)
	if err != nil || len(files) != 1 {
		t.Fatalf("%v, %v", files, err)
	}
	if info, err := files[0].Info(); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the claim is %v, %v", info.Mode(), err)
	}
	if err := claim.Close(); err != nil {
		t.Error(err)
	}
	// A process that was killed leaves its file.
	if err := os.WriteFile(filepath.Join(dir, files[0].Name()), []byte("123456789"), 0o600); err != nil {
		t.Fatal(err)
	}
	again, err := lockNetworkIn(dir)
	if err != nil {
		t.Fatalf("after the first one ended: %v", err)
	}
	if err := again.Close(); err != nil {
		t.Error(err)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) != 0 {
		t.Errorf("left: %v, %v", files, err)
	}
}
