package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"skiff/internal/chans"
	"skiff/internal/migrate/halt"
)

// A server of k3s that has lost its quorum exits, and its containerd with it. It is restarted in vain, and so is an agent
// without a server. Their containers run on, and only a containerd can stop them in order, and hand over their images.

// runtimeAnswers reports whether the container runtime of k3s works.
func (b *k3sBox) runtimeAnswers(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return b.withRuntime(func(r halt.Runtime) error {
		_, err := halt.Running(ctx, r)
		return err
	}) == nil
}

// Pause keeps the k3s of a further box from exiting. If it has done so, Pause starts its containerd.
func (b *k3sBox) Pause(ctx context.Context) error {
	pid, err := b.k3sPID()
	if err == nil {
		err = halt.Pause(pid)
	}
	if err != nil || !hasOwnImages(b.node) || b.runtimeAnswers(ctx) {
		return err
	}
	if err := errors.Join(halt.Continue(pid), b.stopK3sService(ctx)); err != nil {
		return err
	}
	return b.startContainerd(ctx)
}

// startContainerd starts the containerd of k3s as k3s does. It ends with this process at the latest.
func (b *k3sBox) startContainerd(ctx context.Context) error {
	bin, runtime := b.node.BinDir(), b.node.Runtime()
	cmd := exec.Command(filepath.Join(bin, "containerd"), //nolint:noctx // it is needed for the steps that follow
		"--config", filepath.Join(b.node.DataDir, "agent/etc/containerd/config.toml"), "--address", runtime.Socket, "--state", runtime.State, "--root", runtime.Root)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH")+":"+bin+"/aux")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the containerd of k3s: %w", err)
	}
	b.containerd = cmd
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for !b.runtimeAnswers(ctx) {
		if !chans.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf("the containerd of k3s does not answer; to see why, run: %s", cmd)
		}
	}
	return nil
}

// endContainerd ends the one that Pause has started, if any.
func (b *k3sBox) endContainerd() {
	if b.containerd != nil {
		_ = b.containerd.Process.Kill() // it may have exited
		_ = b.containerd.Wait()         // it was killed
		b.containerd = nil
	}
}
