package halt

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// TestPauseAndKill has a k3s whose containerd logs more than a pipe holds, and then answers.
func TestPauseAndKill(t *testing.T) {
	dir := t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.WriteFile(filepath.Join(dir, containerd), []byte("#!/bin/sh\necho >&3; read x; head -c 1000000 /dev/zero; echo >&3; read x\n"), 0o755))
	k3s := exec.Command("sh", "-c", "./containerd | cat >/dev/null; :")
	answers, toAnswers, err := os.Pipe()
	must(err)
	defer answers.Close()
	k3s.Dir, k3s.ExtraFiles = dir, []*os.File{toAnswers}
	orders, err := k3s.StdinPipe()
	must(errors.Join(err, k3s.Start(), toAnswers.Close()))
	pid, lines := k3s.Process.Pid, bufio.NewScanner(answers)
	defer func() { _, _ = Kill(t.Context(), pid, "", dir), k3s.Wait() }()

	lines.Scan()
	must(Pause(pid))
	if _, err := orders.Write([]byte("\n")); err != nil || !lines.Scan() {
		t.Fatal("containerd does not answer: ", err)
	}
	all := family(func(p proc) bool { return p.pid == pid })
	must(Kill(t.Context(), pid, "", dir))
	if left := family(func(p proc) bool { return slices.ContainsFunc(all, func(q proc) bool { return q.pid == p.pid }) }); len(all) < 2 || len(left) > 0 {
		t.Errorf("of %v, %v are left", all, left)
	}
}
