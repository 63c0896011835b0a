package localvolume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"skiff/agent/kubelet/localvolume/projectquota"
	"skiff/internal/files/diskusage"
	"skiff/internal/protocol/volumeapi"
)

// Options are the node's settings for local volumes.
type Options struct {
	// OtherDirs are directories that storage classes may select, besides the one in the data directory.
	OtherDirs []string
	// KeepDeleted is how long volumes stay in the trash. 0 means DefaultKeepDeleted, and less means no trash.
	KeepDeleted time.Duration
	// MinFree returns how many bytes of a disk with this size must stay free, even if volumes have to leave
	// the trash early. If it is nil, none ever does.
	MinFree func(size int64) int64
}

// DefaultKeepDeleted is the default of Options.KeepDeleted.
const DefaultKeepDeleted = 7 * 24 * time.Hour

// Config configures a Manager.
type Config struct {
	Options
	// DataDir is the data directory, and Node the name of the node.
	DataDir, Node string
	// InUse reports whether a pod on the node uses the volume.
	InUse func(path string) bool
	// DiskPressure reports whether the node evicts pods for lack of disk space. It may be nil.
	DiskPressure func() bool
	// Warn reports an event of the node.
	Warn func(reason, message string)
	Log  *slog.Logger
}

// Manager creates, copies and deletes volumes. It is safe for concurrent use.
type Manager struct {
	cfg Config
	// dirs are the directories in which volumes can be: the default one first, and that of k3s last.
	dirs []directory
	// wake makes Run sweep the trash.
	wake chan struct{}
	// warned contains the directories in which sizes are known not to be enforced.
	warned sync.Map
	// held contains the names of the volumes that were held since the start.
	held sync.Map

	// forecasts, settled and readSpace are only used by the sweep. settled is when the space is free that the previous
	// process may have released.
	forecasts map[directory][]forecast
	settled   time.Time
	readSpace func(directory) (space, error)

	// mu is held for each rename, and each change of the files next to the volumes.
	mu     sync.Mutex
	clones map[string]*clone
	// ticked is when the clock of each trash with volumes was last written.
	ticked map[directory]time.Time
	// swept is closed when the next sweep has ended, and sweepErr is the error of the last one.
	swept    chan struct{}
	sweepErr error
	// refusals say why namespaces got no volume a moment ago.
	refusals map[string]refusal
	// sizes has the sizes of claims that are known since the start, in bytes, by the name of the volume.
	sizes map[string]int64
	// kept are the volumes that pods have although their claims are gone. Their usage is zero until it is measured.
	kept map[place]diskusage.Usage
	// unstamped has the usage of volumes in the trash whose stamps could not be written.
	unstamped map[place]diskusage.Usage
	// postponed has the reading of the trash's clock at each volume's last Postpone, which a full disk keeps out of its stamp.
	postponed map[place]time.Duration
	// recount are the namespaces whose deleted volumes the next sweep measures, and recounted has when that was requested.
	recount   map[string]bool
	recounted map[string]time.Time
}

// New returns a Manager. Its trash is only emptied while Run runs.
func New(cfg Config) *Manager {
	cfg.KeepDeleted = cmp.Or(cfg.KeepDeleted, DefaultKeepDeleted)
	m := &Manager{
		cfg: cfg, wake: make(chan struct{}, 1), swept: make(chan struct{}), forecasts: map[directory][]forecast{}, readSpace: directory.space,
		clones: map[string]*clone{}, ticked: map[directory]time.Time{}, refusals: map[string]refusal{}, postponed: map[place]time.Duration{},
		sizes: map[string]int64{}, kept: map[place]diskusage.Usage{}, unstamped: map[place]diskusage.Usage{}, recount: map[string]bool{}, recounted: map[string]time.Time{},
	}
	for _, dir := range slices.Concat([]string{filepath.Join(cfg.DataDir, mainDir)}, cfg.OtherDirs, []string{volumeapi.K3sDir}) {
		if d := directory(filepath.Clean(dir)); !slices.Contains(m.dirs, d) {
			m.dirs = append(m.dirs, d)
		}
	}
	m.settled = settleTime(m.dirs)
	return m
}

// Ensure creates a volume if it does not exist, and sets its size.
func (m *Manager) Ensure(ctx context.Context, r volumeapi.Request) (volumeapi.Response, error) {
	p, copying, err := m.ensure(r)
	switch {
	case errors.Is(err, errMeasuring):
		return volumeapi.Response{Copying: true}, nil
	case err != nil:
		return volumeapi.Response{}, err
	case copying != nil:
		return m.awaitClone(ctx, p, copying)
	}
	return volumeapi.Response{Path: p.live()}, nil
}

// ensure does all of Ensure that takes no time. It returns a clone if files are being copied.
func (m *Manager) ensure(r volumeapi.Request) (place, *clone, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := parseName(r.Name); !ok {
		return place{}, nil, volumeapi.Errorf(volumeapi.StatusRefused, "%q is not the name of a volume", r.Name)
	}
	p := place{m.dirs[0], r.Name}
	if r.Parent != "" {
		p.dir = directory(filepath.Clean(r.Parent))
	}
	allowed := p.dir == m.dirs[0] || slices.ContainsFunc(m.cfg.OtherDirs, func(dir string) bool { return directory(filepath.Clean(dir)) == p.dir })
	if !allowed && !r.Exists {
		return p, nil, errNotAllowed(p.dir)
	}
	// After a restore, a claim can ask for a volume that it has had before.
	switch found, err := m.find(p.live()); {
	case err == nil:
		return found, nil, m.resize(found, r)
	case r.Exists:
		return p, nil, fmt.Errorf("%s: %w", p.live(), err)
	case !errors.Is(err, errNoVolume):
		return p, nil, err
	}
	if c := m.clones[p.live()]; c != nil {
		c.giveUp.Reset(cloneTimeout)
		return p, c, nil
	}
	if err := m.admit(p, r); err != nil {
		return p, nil, err
	}
	if r.Source != "" {
		c, err := m.beginClone(p, r)
		return p, c, err
	}
	if err := m.create(p, r); err != nil {
		return p, nil, err
	}
	return p, nil, move(p.unfinished(), p.live())
}

func errNotAllowed(dir directory) error {
	return volumeapi.Errorf(volumeapi.StatusRefused, "volumes in %s are not allowed: add it to volume-dir in the node's configuration, and restart skiff there", dir)
}

func (m *Manager) resize(p place, r volumeapi.Request) error {
	if err := m.takeOutOfTrash(p); err != nil {
		return err
	}
	if r.Expand {
		if err := m.admit(p, r); err != nil {
			return err
		}
	}
	m.claim(p, r.Size, r.Record)
	return m.limit(p.live(), r.Size)
}

// claim records that a volume has a claim of size bytes. The caller holds m.mu.
func (m *Manager) claim(p place, size int64, objects volumeapi.Record) {
	m.sizes[p.name] = size
	delete(m.kept, p)
	m.tryRemember(p, objects)
}

// create creates an empty directory for a volume, which all users can write to, under its temporary name.
func (m *Manager) create(p place, r volumeapi.Request) error {
	temp := p.unfinished()
	if err := erase(temp, nil); err != nil {
		return err
	}
	if err := m.remember(p, r.Record); err != nil {
		return err
	}
	if err := os.Mkdir(temp, 0o777); err != nil {
		return err
	}
	if err := os.Chmod(temp, 0o777); err != nil { // the umask applies to Mkdir
		return err
	}
	return m.limit(temp, r.Size)
}

// limit sets the size of a volume, if the file system supports that.
func (m *Manager) limit(path string, size int64) error {
	err := projectquota.Set(path, size)
	if !errors.Is(err, projectquota.ErrUnsupported) {
		return err
	}
	parent := filepath.Dir(path)
	if _, known := m.warned.LoadOrStore(parent, true); !known {
		m.cfg.Warn("VolumeSizesNotEnforced", fmt.Sprintf("Volumes in %s can grow beyond their size: %v", parent, err))
	}
	return nil
}
