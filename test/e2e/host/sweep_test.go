package host

import (
	"os/exec"
	"testing"
)

// TestSweep checks that the host of a killed test is removed with its processes. scripts/gate/cleanup runs it for the
// sake of all other such hosts.
func TestSweep(t *testing.T) {
	binary := needBinary(t)
	p := newPlace(t)
	cmd := exec.Command("nsenter", p.enter("sh", "-c", "echo entered; exec sleep 600")...)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		_, err = out.Read(make([]byte, 1))
	}
	if err != nil {
		t.Fatal(err)
	}
	p.lock.Close()
	removeAllDead(t, binary)
	if err := cmd.Wait(); err == nil {
		t.Error("the host's process was not killed")
	}
}
