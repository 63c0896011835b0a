package containerd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/containerd/containerd/v2/cmd/containerd/server"
	"github.com/containerd/containerd/v2/pkg/cap"
	"github.com/containernetworking/cni/libcni"

	"skiff/runtime/containerd/shared"
	"skiff/runtime/cri"
)

// ErrStarted is returned by New if this process has started a daemon before.
var ErrStarted = errors.New("containerd: this process has already started a daemon, and cannot start another one")

var started atomic.Bool

// Daemon is a running containerd.
type Daemon struct {
	// id differs at each start.
	id          string
	cfg         Config
	snapshotter string
	log         *slog.Logger
	server      *server.Server
	services    inMemoryServices
	metadata    metadataDB
	pause       pauseImport
	network     podNetwork
	events      *eventHub
	exits       exitSaver
	attachments attachments
	failed      chan error
	locks       []io.Closer
	closeOnce   sync.Once
	// saving is held while the list of images is written.
	saving sync.Mutex
	// removingVolumes is held in removeOrphanedVolumes.
	removingVolumes sync.Mutex
	// background tracks the goroutines that continue after the start; cancel stops them.
	background sync.WaitGroup
	cancel     context.CancelFunc
}

// New starts the daemon and returns when CRI is ready. It takes over containers that are still
// running from an earlier daemon with the same Layout.
func New(cfg Config) (*Daemon, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if !started.CompareAndSwap(false, true) {
		return nil, ErrStarted
	}
	d := &Daemon{id: rand.Text(), cfg: cfg, log: cfg.Logger, failed: make(chan error, 1)}
	routeLogs(cfg.Logger, d.fail)
	if err := d.start(context.Background()); err != nil {
		return nil, fmt.Errorf("start containerd: %w", err)
	}
	return d, nil
}

func (d *Daemon) start(ctx context.Context) error {
	if err := d.setEnvironment(); err != nil {
		return err
	}
	if err := d.prepareDirectories(ctx); err != nil {
		return err
	}
	// The default, /var/lib/cni, can be read-only, or on the card that the data directory was moved away from. In /run,
	// the annotations of pods would take memory.
	libcni.CacheDir = filepath.Join(d.cfg.Root, "io.containerd.grpc.v1.cri", "cni")
	// Only what exists before the first new sandbox can be an orphan.
	netns, err := d.cfg.sandboxNetNS()
	if err != nil {
		return err
	}
	sockets, err := filepath.Glob(filepath.Join(d.cfg.SocketDir, "*"))
	if err != nil {
		return err
	}
	if err := d.startServer(ctx); err != nil {
		return err
	}
	if err := d.cfg.reserveDiskSpace(); err != nil {
		d.log.Warn("cannot reserve disk space for the next start; free some before restarting skiff, or running containers may be lost", "err", err)
	}
	d.exits = exitSaver{d: d, wake: make(chan struct{}, 1)}
	d.events = newEventHub(d.services.cri, d.exits.notify)
	ctx, d.cancel = context.WithCancel(ctx)
	if err := d.prepareImages(ctx); err != nil {
		return err
	}
	d.background.Go(func() { d.exits.run(ctx) })
	d.background.Go(func() {
		d.removeOrphanedVolumes(ctx)
		if err := d.cleanUpOrphans(ctx, sockets, netns); err != nil && ctx.Err() == nil {
			d.log.Warn("cannot remove what an earlier daemon left behind", "err", err)
		}
	})
	return nil
}

// prepareDirectories locks the layout, and repairs what would keep containerd from starting.
func (d *Daemon) prepareDirectories(ctx context.Context) error {
	// runc has to reach the root file systems of pods from their user namespaces.
	for dir, mode := range map[string]os.FileMode{d.cfg.Root: 0o700, d.cfg.Run: 0o711, d.cfg.State: 0o711, d.cfg.SocketDir: 0o711, d.cfg.CNIConfDir: 0o755} {
		if err := os.MkdirAll(dir, mode); err != nil {
			return err
		}
	}
	var err error
	if d.locks, err = d.cfg.lock(); err != nil {
		return err
	}
	if err := d.cfg.freeDiskSpace(); err != nil {
		return err
	}
	if d.snapshotter, err = chooseSnapshotter(d.cfg.Root, d.log); err != nil {
		return err
	}
	// containerd opens this one only when it needs it, and would start without any images.
	if f, err := os.OpenFile(d.cfg.snapshotsDB(d.snapshotter), os.O_RDWR, 0); err == nil {
		f.Close()
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := d.discardIfDamaged(ctx); err != nil {
		return err
	}
	if err := d.cfg.removeDeletedBundles(); err != nil {
		d.log.Warn("cannot remove the files of deleted containers", "err", err)
	}
	return d.cfg.linkSandboxes()
}

// startServer starts containerd's plugins, and waits until CRI is ready.
func (d *Daemon) startServer(ctx context.Context) error {
	restrict, err := restrictOOMScoreAdj()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(d.cfg.activeCNIDir(), 0o700); err != nil {
		return err
	}
	d.initNetwork(ctx)
	conf := daemonConfig(&d.cfg, d.snapshotter, restrict)
	if err := d.cfg.configureNRI(ctx, conf); err != nil {
		return err
	}
	if err := server.CreateTopLevelDirectories(conf); err != nil {
		return err
	}
	registerMetadata(&d.metadata, &d.cfg)
	registerGCScheduler()
	registerOverlaySnapshotter(d.cfg.Layout, d.metadata.save)
	registerImageView()
	registerDiffer(differWalking, nil)
	registerDiffer(differPull, d.cfg.checkFree)
	registerShimServer()
	adaptPlugins(&d.cfg)
	if err := registerTransferPlugin(d.cfg.Registries, d.cfg.checkFree); err != nil {
		return err
	}
	if d.cfg.Socket != "" {
		registerSocketServer(d.cfg.Socket)
	}
	registerServicesPlugin(&d.services)
	if d.server, err = server.New(ctx, conf); err != nil {
		return err
	}
	if err := d.server.Start(ctx); err != nil {
		return err
	}
	if err := errors.Join(d.waitReady(), d.cfg.protectNRI()); err != nil {
		d.server.Stop()
		return err
	}
	return nil
}

// prepareImages checks and repairs the images. It fails only if there is none for sandboxes.
func (d *Daemon) prepareImages(ctx context.Context) error {
	if err := d.restoreImages(ctx); err != nil {
		d.log.Error("cannot restore the images", "err", err)
	}
	if err := d.dropDamagedImages(ctx); err != nil {
		d.log.Error("cannot check the images", "err", err)
	}
	d.saveImageList(ctx)
	return d.ensurePauseImage(ctx)
}

// waitReady waits until CRI is ready. It returns an error if containerd fails in a way that would
// normally exit the process.
func (d *Daemon) waitReady() error {
	ready := make(chan struct{})
	go func() {
		d.server.Wait()
		close(ready)
	}()
	select {
	case <-ready:
		return nil
	case err := <-d.failed:
		return err
	}
}

// fail reports a fatal error of containerd.
func (d *Daemon) fail(err error) {
	select {
	case d.failed <- err:
	default:
	}
}

// Failed returns a channel that receives an error if containerd fails permanently. The daemon is
// unusable from then on.
func (d *Daemon) Failed() <-chan error { return d.failed }

// Runtime returns the CRI runtime service.
func (d *Daemon) Runtime() cri.Runtime { return &runtimeService{d} }

// Images returns the CRI image service.
func (d *Daemon) Images() cri.Images { return &imageService{d} }

// SharedImages returns the images as other nodes get them.
func (d *Daemon) SharedImages() shared.Store {
	return shared.Store{Namespace: namespace, Images: d.services.client.ImageService(), Content: d.services.client.ContentStore()}
}

// SandboxImage returns the name of the image that sandboxes use.
func (d *Daemon) SandboxImage() string { return d.cfg.Pause.Name }

// Close stops the daemon. Containers keep running.
func (d *Daemon) Close() error {
	d.closeOnce.Do(func() {
		d.cancel()
		d.background.Wait()
		d.events.close()
		d.server.Stop()
		d.cfg.removeNRI()
		for _, l := range d.locks {
			l.Close()
		}
	})
	return nil
}

// restrictOOMScoreAdj reports whether containers must not get a lower OOM score than this process.
// Without CAP_SYS_RESOURCE the kernel rejects lower scores, and no sandbox would start.
func restrictOOMScoreAdj() (bool, error) {
	caps, err := cap.Current()
	if err != nil {
		return false, fmt.Errorf("read the process's capabilities: %w", err)
	}
	if slices.Contains(caps, "CAP_SYS_RESOURCE") {
		return false, nil
	}
	return true, nil
}

// setEnvironment sets the environment of containerd and its children. containerd must not
// decompress layers with an unpigz or igzip that happens to be installed. When it looks up a shim
// in PATH, for example for the containers of a sandbox after a restart, it must find ours, and the
// shim must find our runc.
func (d *Daemon) setEnvironment() error {
	path := []string{filepath.Dir(d.cfg.Shim)}
	if dir := filepath.Dir(d.cfg.Runc); dir != path[0] {
		path = append(path, dir)
	}
	if old := os.Getenv("PATH"); old != "" {
		path = append(path, old)
	}
	for _, r := range d.cfg.Runtimes {
		path = append(path, filepath.Dir(r.Path)) // a shim may need its runtime
	}
	return errors.Join(
		os.Setenv("PATH", strings.Join(path, ":")),
		os.Setenv(daemonIDVariable, d.id),
		os.Setenv(disablePigz, "true"),
		os.Setenv(disableIgzip, "true"),
	)
}
