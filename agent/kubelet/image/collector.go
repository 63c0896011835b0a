package image

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// collectPeriod is the time between two collections, as in upstream's kubelet.
const collectPeriod = 5 * time.Minute

// Collection configures when unused images are removed. The fields correspond to those of upstream's
// KubeletConfiguration.
type Collection struct {
	// Once less than Start is free on the images' file system, images are removed until Stop is free.
	Start, Stop func(capacity int64) int64
	// MinimumAge is how long an image stays after it was pulled. MaximumAge is how long an image may be unused before
	// it is removed, even if there is enough space; 0 means forever.
	MinimumAge, MaximumAge time.Duration
}

// Collector removes images that the kubelet has pulled and that no pod uses any more. Imported images are never removed,
// because nobody could pull them again on a site without internet access.
type Collector struct {
	cfg     Collection
	manager *Manager
	deps    CollectorDeps
	started time.Time

	mu sync.Mutex
	// used is when the images were last in use, by ID.
	used map[string]time.Time
	// reported is when the last failure was reported.
	reported time.Time
}

// CollectorDeps are the dependencies of a Collector.
type CollectorDeps struct {
	// Names returns the names of the images that the node's pods need, also those that are not on the node yet.
	Names func() ([]string, error)
	// IDs returns the IDs of the images of all containers.
	IDs func() []string
	// Space returns the free space and the size of the images' file system in bytes.
	Space func(ctx context.Context) (free, capacity int64, err error)
	// Event records a warning about the node.
	Event func(reason, message string)
}

// NewCollector returns a Collector for the manager's images.
func (m *Manager) NewCollector(cfg Collection, deps CollectorDeps) *Collector {
	return &Collector{cfg: cfg, manager: m, deps: deps, started: time.Now(), used: map[string]time.Time{}}
}

// Run removes images when necessary until ctx is canceled. While there is enough space, it only asks for the free space.
func (c *Collector) Run(ctx context.Context) error {
	tick := time.NewTicker(collectPeriod)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			c.collect(ctx)
		}
	}
}

func (c *Collector) collect(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.markUsed()
	if c.cfg.MaximumAge > 0 {
		if _, err := c.remove(ctx, "age", func(unused time.Duration) bool { return unused > c.cfg.MaximumAge }, nil); err != nil {
			c.manager.log.Warn("cannot remove old images", "err", err)
		}
	}
	free, capacity, err := c.deps.Space(ctx)
	if err != nil || free >= c.cfg.Start(capacity) {
		return
	}
	before := free
	// The space of a removed image may be free only later. Its size is that of the download, and so mostly less.
	enough := func(freed uint64) bool {
		free, _, err = c.deps.Space(ctx)
		return err != nil || max(free, before+int64(freed)) >= c.cfg.Stop(capacity)
	}
	freed, err := c.remove(ctx, "space", nil, enough)
	if err != nil {
		c.manager.log.Warn("cannot remove images", "err", err)
	}
	if !enough(freed) && time.Since(c.reported) > time.Hour {
		c.reported = time.Now()
		c.deps.Event("FreeDiskSpaceFailed", fmt.Sprintf("Insufficient free disk space on the node's image filesystem (%d%% of %.1f GiB used). "+
			"Failed to free sufficient space by deleting unused images (freed %d bytes). "+
			"Investigate disk usage, as it could be used by active images, logs, volumes, or other data.", 100-free*100/max(capacity, 1), float64(capacity)/(1<<30), freed))
	}
}

// RemoveUnused removes all images that may be removed.
func (c *Collector) RemoveUnused(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.markUsed()
	if _, err := c.remove(ctx, "space", nil, nil); err != nil && ctx.Err() == nil {
		c.manager.log.Warn("cannot remove unused images", "err", err)
	}
}

// markUsed records which images are in use now.
func (c *Collector) markUsed() {
	now := time.Now()
	for _, id := range c.deps.IDs() {
		c.used[id] = now
	}
}

// remove removes images, those first that have been unused for the longest time. old, if not nil, selects them by this
// time, and enough, if not nil, ends the removal. It returns the sizes of the removed images.
func (c *Collector) remove(ctx context.Context, reason string, old func(unused time.Duration) bool, enough func(freed uint64) bool) (freed uint64, err error) {
	all, err := c.manager.images.ListImages(ctx, &runtimeapi.ListImagesRequest{})
	if err != nil {
		return 0, err
	}
	inUse, err := c.inUse(ctx)
	if err != nil {
		return 0, err
	}
	now := time.Now()
	list := slices.DeleteFunc(all.Images, func(img *runtimeapi.Image) bool {
		at, pulled := c.manager.records.pulledAt(img.Id)
		return !pulled || img.Pinned || inUse[img.Id] || now.Sub(at) < c.cfg.MinimumAge || old != nil && !old(now.Sub(c.lastUsed(img.Id)))
	})
	slices.SortFunc(list, func(a, b *runtimeapi.Image) int {
		return cmp.Or(c.lastUsed(a.Id).Compare(c.lastUsed(b.Id)), cmp.Compare(b.Size, a.Size))
	})
	var errs []error
	for _, img := range list {
		if _, err := c.manager.images.RemoveImage(ctx, &runtimeapi.RemoveImageRequest{Image: &runtimeapi.ImageSpec{Image: img.Id}}); err != nil {
			errs = append(errs, err)
			continue
		}
		c.manager.log.Info("removed an unused image", "image", first(img.RepoTags, img.RepoDigests, []string{img.Id}), "reason", reason)
		delete(c.used, img.Id)
		freed += img.Size
		if enough != nil && enough(freed) {
			break
		}
	}
	return freed, errors.Join(errs...)
}

// lastUsed returns when an image was last in use or pulled. What happened before the start of this process is not known.
func (c *Collector) lastUsed(id string) time.Time {
	last := c.started
	pulled, _ := c.manager.records.pulledAt(id)
	for _, at := range []time.Time{c.used[id], pulled} {
		if at.After(last) {
			last = at
		}
	}
	return last
}

// inUse returns the IDs of the images that pods need.
func (c *Collector) inUse(ctx context.Context) (map[string]bool, error) {
	names, err := c.deps.Names()
	if err != nil {
		return nil, err
	}
	ids := map[string]bool{}
	for _, id := range c.deps.IDs() {
		ids[id] = true
	}
	for _, name := range names {
		resp, err := c.manager.images.ImageStatus(ctx, &runtimeapi.ImageStatusRequest{Image: &runtimeapi.ImageSpec{Image: name}})
		if err != nil {
			return nil, err
		}
		if resp.Image != nil {
			ids[resp.Image.Id] = true
		}
	}
	return ids, nil
}

func first(lists ...[]string) string {
	for _, list := range lists {
		if len(list) > 0 {
			return list[0]
		}
	}
	return ""
}
