package cli

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"skiff/agent/kubelet/localvolume"
	"skiff/internal/chans"
	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/host/runstate"
	"skiff/internal/migrate/move"
	"skiff/internal/migrate/objects"
	"skiff/internal/protocol/volumeapi"
	"skiff/runtime/containerd"
	"skiff/runtime/instance"
)

func (b *k3sBox) Volumes() ([]volumeapi.Volume, error) { return localvolume.Stored(b.journal.DataDir) }

func (b *k3sBox) Forget(path string) error { return localvolume.Forget(path) }

// skiffAPI returns the administrator's access to the server on this box, whatever KUBECONFIG says.
func (b *k3sBox) skiffAPI() (*rest.Config, kubernetes.Interface, error) {
	marker, err := datadir.ReadMarker(b.journal.DataDir)
	if err != nil {
		return nil, nil, err
	}
	if marker == nil || marker.Kubeconfig == "" {
		return nil, nil, errors.New("no server of skiff has run on this box")
	}
	cfg, err := clientcmd.BuildConfigFromFlags("", marker.Kubeconfig)
	if err != nil {
		return nil, nil, err
	}
	cfg.QPS, cfg.Timeout, cfg.WarningHandler = -1, time.Minute, rest.NoWarnings{}
	client, err := kubernetes.NewForConfig(cfg)
	return cfg, client, err
}

func (b *k3sBox) StartSkiff(ctx context.Context) error {
	j := b.journal
	service, err := installedService(j.DataDir)
	if err != nil || service == nil {
		return errors.Join(errors.New("skiff's service is gone"), err)
	}
	runDir := instance.Of(j.DataDir).RunDir()
	is, err := b.system.Status(ctx, service.record.Service())
	if err == nil && !is.Running {
		err = errors.Join(runstate.Reset(runDir), b.system.Start(ctx, service.record.Service()))
	}
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, max(j.Timeout, 2*time.Minute))
	defer cancel()
	// After a power cut, the first starts may fail for want of a network.
	state, err := runstate.Wait(limited, runDir, func(s *runstate.State) bool {
		return s != nil && (s.Phase == runstate.Ready || s.Phase == runstate.Failed && !b.stopped.IsZero())
	})
	switch {
	case err != nil:
		return fmt.Errorf("skiff is not ready in time; see its log: %s", b.system.Definition(service.record.Service()).ShowLog)
	case state.Phase == runstate.Failed:
		j.Unsaved = false // it has served nobody
		return fmt.Errorf("skiff failed to start: %s", state.Error)
	}
	if j.Unsaved {
		b.recordObjects(ctx)
	}
	return nil
}

func (b *k3sBox) Verify(ctx context.Context) error {
	defer b.recordOwnObjects(ctx)
	if b.journal.OtherBoxes {
		return b.verifyAmongBoxes(ctx)
	}
	_, client, err := b.skiffAPI()
	if err != nil {
		return err
	}
	j := b.journal
	return b.awaitApplications(ctx, func() (failed, waiting []string, err error) {
		notes, err := objects.NotReady(ctx, client, objects.On(j.Ready, j.Node))
		return noteLines(notes), nil, err
	})
}

// awaitApplications waits until look finds none that has failed. Those that are waiting may need another box.
func (b *k3sBox) awaitApplications(ctx context.Context, look func() (failed, waiting []string, err error)) error {
	// A container without a readiness probe is ready until it crashes.
	const steady, reminder = 5 * time.Second, 30 * time.Second
	for began, told := time.Now(), time.Now(); ; {
		failed, waiting, err := look()
		if err != nil || len(failed) > 0 {
			b.ready = time.Time{}
		} else if b.ready.IsZero() {
			b.ready = time.Now()
		}
		switch {
		case !b.ready.IsZero() && time.Since(b.ready) < steady:
		case !b.ready.IsZero():
			for _, line := range waiting {
				b.show.Note(line)
			}
			return nil
		case time.Since(began) > b.journal.Timeout:
			errs := []error{fmt.Errorf("not all that was ready under k3s is ready after %s; if it only needs longer, raise --timeout", b.journal.Timeout), err}
			for _, line := range failed {
				errs = append(errs, errors.New(line))
			}
			return errors.Join(errs...)
		case len(failed) > 0 && time.Since(told) > reminder:
			told = time.Now()
			b.show.Note(fmt.Sprintf("still waiting for %d, such as %s", len(failed), failed[0]))
		}
		if !chans.Sleep(ctx, 500*time.Millisecond) {
			return ctx.Err()
		}
	}
}

func noteLines(notes []objects.Note) (lines []string) {
	for _, n := range notes {
		if n.Text == "" {
			lines = append(lines, n.String())
		} else {
			lines = append(lines, n.String()+": "+n.Text)
		}
	}
	return lines
}

// StopSkiff leaves the state and the images to Uninstall, because the applications are down meanwhile.
func (b *k3sBox) StopSkiff(ctx context.Context) error {
	dir := b.journal.DataDir
	b.saveChanges(ctx)
	marker, err := datadir.ReadMarker(dir)
	if err := errors.Join(datadir.CheckDisks(dir), err); err != nil {
		return err
	}
	// A server leaves while it still votes. It may be joining only now, so look again once it has stopped.
	if state, _ := runstate.Read(instance.Of(dir).RunDir()); state != nil && state.Running() && state.Phase == runstate.Ready {
		if err := b.leaveServers(ctx, true); err != nil {
			return err
		}
	}
	if err := stopInstance(ctx, dir, true); err != nil {
		return err
	}
	if err := b.leaveServers(ctx, false); err != nil {
		return err
	}
	r := remover{dir: dir, marker: marker, removeService: removeNetwork(dir), keepState: true}
	return r.run(ctx)
}

// Uninstall must not look for containers: those of k3s run again, in pods with the same UIDs. The service goes last, so
// that it continues after a power cut.
func (b *k3sBox) Uninstall(ctx context.Context) error {
	dir := b.journal.DataDir
	b.returned(ctx)
	if err := errors.Join(b.removeState(ctx), atomicfile.Remove(digestsFile), syncDisks(existingParent(dir))); err != nil {
		return err
	}
	service, err := installedService(dir)
	if err != nil || service == nil {
		return err
	}
	// The program stays, for the next attempt.
	service.record.Made = slices.DeleteFunc(service.record.Made, func(path string) bool { return path == service.record.Program })
	if err := service.stop(ctx); err != nil {
		return err
	}
	_, err = service.remove(ctx)
	return errors.Join(err, syncDisks("/etc"))
}

func (b *k3sBox) removeState(ctx context.Context) error {
	j := b.journal
	marker, err := datadir.ReadMarker(j.DataDir)
	if err != nil || marker == nil {
		return err
	}
	if j.Unsaved && marker.ServedBy() == datadir.Server {
		if err := b.setStateAside(); err != nil {
			return err
		}
	}
	lock, err := takeOver(ctx, j.DataDir, nil)
	if err != nil {
		return err
	}
	defer lock.Close()
	runtime := containerd.PurgeFor(j.DataDir) // what taking the images has left
	runtime.CgroupParent, runtime.Keep = "", []string{runtime.Root}
	if err := containerd.Purge(ctx, runtime); err != nil {
		return err
	}
	_ = unix.Rmdir(filepath.Dir(runtime.Run)) // it stays if there are other instances
	r := remover{dir: j.DataDir, marker: marker, unused: true}
	return r.removeDataDir(ctx)
}

// setStateAside keeps a store whose changes could not be saved.
func (b *k3sBox) setStateAside() error {
	j := b.journal
	dir, err := datadir.Open(j.DataDir, j.Role)
	if err != nil {
		return err
	}
	defer dir.Close()
	replacement, err := datadir.NewReplacement(j.DataDir)
	if err != nil {
		return err
	}
	aside, err := replacement.Commit(dir, func(*datadir.Marker) {})
	if aside != "" {
		b.show.Note("the objects that have changed under skiff could not be listed; its store is kept in " + aside)
	}
	return errors.Join(err, replacement.Close())
}

// reportEnd says what a move or an undo has achieved.
func (b *k3sBox) reportEnd(ctx context.Context) error {
	w := b.c.App.Writer
	if !move.Exists(move.Dir) && b.journal.Line != nil {
		fmt.Fprintln(w, "\nk3s has the box again, and starts its pods when it has an API: at the latest after `skiff migrate undo` on the first box, which goes last.\nThe same line makes a new attempt.")
		return nil
	}
	if !move.Exists(move.Dir) {
		fmt.Fprintln(w, "\nk3s has the box again, and is starting its pods. `skiff migrate k3s` makes a new attempt.")
		return nil
	}
	if b.journal.Phase != move.Moved {
		return stateError(b.journal)
	}
	down := ""
	if !b.stopped.IsZero() && !b.wasDown {
		down = fmt.Sprintf(" The applications were down for at most %.0f s.", b.ready.Sub(b.stopped).Seconds())
	}
	fmt.Fprintf(w, "\nThis box has moved to Skiff.%s\n", down)
	fmt.Fprintln(w, "  skiff migrate finish   frees the space of k3s, once all is well")
	fmt.Fprintln(w, "  skiff migrate undo     goes back to k3s, until then")
	if b.journal.OtherBoxes {
		return b.announce(ctx)
	}
	return nil
}
