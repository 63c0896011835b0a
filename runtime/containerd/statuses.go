package containerd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"
	"google.golang.org/protobuf/types/known/anypb"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/chans"
	"skiff/internal/files/atomicfile"
)

// CRI syncs a new file for each change of a container's status, and each time the file system has to commit its journal.
// So these files are in /run. All that a reboot must keep of them is how a container has ended, which is added to its
// record in the database.

const (
	// exitExtension is the extension of a container's record that has its last status file.
	exitExtension = "skiff.exit"
	// exitDelay is how long an exit waits to be saved. The containers of a deleted pod are gone by then.
	exitDelay = time.Second
)

// restoreStatuses writes the status files that are missing after a reboot.
func (l Layout) restoreStatuses(all []containers.Container) error {
	for _, c := range all {
		path := filepath.Join(l.criContainers(), c.ID, statusFile)
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := atomicfile.Write(path, l.savedStatus(c), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// savedStatus returns what the disk knows of a container's status. If that is nothing, it may have run.
func (l Layout) savedStatus(c containers.Container) []byte {
	if exit := c.Extensions[exitExtension]; exit != nil {
		return exit.GetValue()
	}
	if ofEarlierVersion, err := os.ReadFile(filepath.Join(l.containersOnDisk(), c.ID, statusFile)); err == nil {
		return ofEarlierVersion
	}
	return runningStatus(c.CreatedAt)
}

// exitSaver saves how containers have ended.
type exitSaver struct {
	d    *Daemon
	wake chan struct{}
	// saved has the IDs of the containers that have exited, as of the last save.
	saved map[string]bool
}

// notify says that a container may have exited.
func (s *exitSaver) notify() { chans.Notify(s.wake) }

// run saves exits until ctx ends, and then once more.
func (s *exitSaver) run(ctx context.Context) {
	for failed := false; ; {
		last := ctx.Err() != nil
		err := s.save(namespaces.WithNamespace(context.WithoutCancel(ctx), namespace))
		if err != nil && !failed {
			s.d.log.Warn("cannot save the exit codes of containers; a reboot would lose them", "err", err)
		}
		if failed = err != nil; last {
			return
		}
		select {
		case <-s.wake:
			chans.Sleep(ctx, exitDelay)
		case <-ctx.Done():
		}
	}
}

func (s *exitSaver) save(ctx context.Context) error {
	list, err := s.d.services.cri.ListContainers(ctx, &runtimeapi.ListContainersRequest{Filter: &runtimeapi.ContainerFilter{
		State: &runtimeapi.ContainerStateValue{State: runtimeapi.ContainerState_CONTAINER_EXITED},
	}})
	exited, news := map[string]bool{}, false
	for _, c := range list.GetContainers() {
		if exited[c.Id] = true; !s.saved[c.Id] {
			news, err = true, errors.Join(err, s.record(ctx, c.Id))
		}
	}
	if news {
		s.d.cfg.makeRoomForExits()
		err = errors.Join(err, s.d.metadata.savePods())
	}
	if err == nil {
		s.saved = exited
	}
	return err
}

// record adds a container's status file to its record.
func (s *exitSaver) record(ctx context.Context, id string) error {
	store := s.d.services.client.ContainerService()
	status, err := os.ReadFile(filepath.Join(s.d.cfg.criContainers(), id, statusFile))
	var c containers.Container
	if err == nil {
		c, err = store.Get(ctx, id)
	}
	if old := c.Extensions[exitExtension]; err == nil && (old == nil || !bytes.Equal(old.GetValue(), status)) {
		c.Extensions = map[string]typeurl.Any{exitExtension: &anypb.Any{TypeUrl: exitExtension, Value: status}}
		_, err = store.Update(ctx, c, "extensions."+exitExtension)
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) || errdefs.IsNotFound(err) { // it was removed meanwhile
		return nil
	}
	return fmt.Errorf("container %s: %w", id, err)
}
