package dra

import (
	"context"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	healthpb "k8s.io/kubelet/pkg/apis/dra-health/v1"

	"skiff/internal/chans"
)

const (
	// healthTimeout is how long a report is valid, unless the plugin says otherwise. maxHealthTimeout limits that.
	healthTimeout    = 30 * time.Second
	maxHealthTimeout = 365 * 24 * time.Hour
	// healthRetry is the delay before a plugin is asked again after its reports have ended.
	healthRetry = 5 * time.Second
	// maxReports limits the memory for the reports of a plugin, in bytes. Each takes reportSize and its strings.
	maxReports = 4 << 20
	reportSize = 128
)

// health is the health of a device (KEP-4680).
type health struct {
	status  corev1.ResourceHealthStatus
	message string
}

type deviceID struct{ pool, name string }

type report struct {
	health
	expires time.Time
}

// reports are a plugin's valid reports.
type reports struct {
	devices map[deviceID]report
	size    int
}

// add adds a report if there is room. A plugin need not mention all devices each time.
func (r *reports) add(d *healthpb.DeviceHealth, now time.Time) {
	id, timeout := deviceID{d.GetDevice().GetPoolName(), d.GetDevice().GetDeviceName()}, healthTimeout
	if seconds := d.GetHealthCheckTimeoutSeconds(); seconds > 0 {
		timeout = time.Duration(min(seconds, int64(maxHealthTimeout/time.Second))) * time.Second
	}
	h := health{corev1.ResourceHealthStatusUnknown, truncate(d.GetMessage(), corev1.ResourceHealthMessageMaxLength)}
	switch d.GetHealth() {
	case healthpb.HealthStatus_HEALTHY:
		h.status = corev1.ResourceHealthStatusHealthy
	case healthpb.HealthStatus_UNHEALTHY:
		h.status = corev1.ResourceHealthStatusUnhealthy
	}
	r.remove(id)
	if size := r.size + sizeOf(id, h); size <= maxReports {
		if r.devices == nil {
			r.devices = map[deviceID]report{}
		}
		r.devices[id], r.size = report{h, now.Add(timeout)}, size
	}
}

func (r *reports) remove(id deviceID) {
	if had, ok := r.devices[id]; ok {
		r.size -= sizeOf(id, had.health)
		delete(r.devices, id)
	}
}

// expire removes the reports that are too old, and returns the time until the next one is.
func (r *reports) expire(now time.Time) time.Duration {
	next := maxHealthTimeout
	for id, one := range r.devices {
		if left := one.expires.Sub(now); left > 0 {
			next = min(next, left)
		} else {
			r.remove(id)
		}
	}
	return next
}

func sizeOf(id deviceID, h health) int {
	return reportSize + len(id.pool) + len(id.name) + len(h.message)
}

// truncate shortens a text to at most limit bytes.
func truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-3], "") + "..."
}

// watchHealth keeps the health in the pods' statuses up to date with the plugin's reports, until ctx is canceled.
func (m *Manager) watchHealth(ctx context.Context, p *plugin) {
	received := make(chan struct{}, 1)
	m.wg.Go(func() { m.receiveReports(ctx, p, received) })
	defer m.updateHealth(p)
	// Each change is written to the API.
	updates := rate.NewLimiter(rate.Every(time.Second), 10)
	for updates.Wait(ctx) == nil {
		select {
		case <-received:
		case <-time.After(m.updateHealth(p)):
		case <-ctx.Done():
		}
	}
}

// receiveReports collects the plugin's reports, and sends to received after each change.
func (m *Manager) receiveReports(ctx context.Context, p *plugin, received chan<- struct{}) {
	change := func(fn func()) {
		m.mu.Lock()
		fn()
		m.mu.Unlock()
		chans.Notify(received)
	}
	for {
		err := p.watchResources(ctx, func(devices []*healthpb.DeviceHealth) {
			change(func() {
				now := time.Now()
				for _, d := range devices {
					p.reports.add(d, now)
				}
			})
		})
		change(func() { p.reports = reports{} })
		if status.Code(err) == codes.Unimplemented || !chans.Sleep(ctx, healthRetry) {
			return
		}
	}
}

// watchResources calls NodeWatchResources, and returns why it has ended. All versions have the same messages.
func (p *plugin) watchResources(ctx context.Context, each func([]*healthpb.DeviceHealth)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := p.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/"+p.healthService+"/NodeWatchResources", grpc.WaitForReady(true))
	if err != nil {
		return err
	}
	_ = stream.SendMsg(&healthpb.NodeWatchResourcesRequest{}) // RecvMsg returns the reason for a failure
	_ = stream.CloseSend()
	for messages := rate.NewLimiter(20, 100); ; {
		response := &healthpb.NodeWatchResourcesResponse{}
		if err := stream.RecvMsg(response); err != nil {
			return err
		}
		each(response.Devices)
		if err := messages.Wait(ctx); err != nil {
			return err
		}
	}
}

// updateHealth tells the pods whose devices of the plugin's driver have another health. It returns the time until a
// report expires.
func (m *Manager) updateHealth(p *plugin) time.Duration {
	m.mu.Lock()
	next := p.reports.expire(time.Now())
	var pods []types.UID
	for uid, c := range m.claims {
		prepared := c.Drivers[p.driver]
		if prepared == nil {
			continue
		}
		now := make([]health, len(prepared.Devices))
		for i := range now {
			now[i] = m.health(p.driver, &prepared.Devices[i])
		}
		if !slices.Equal(now, prepared.reported) {
			prepared.reported, pods = now, append(pods, m.users(uid)...)
		}
	}
	m.mu.Unlock()
	if len(pods) > 0 {
		m.cfg.HealthChanged(pods)
	}
	return next
}

// health returns what the newest plugin that knows the device says about it. m.mu must be held.
func (m *Manager) health(driver string, d *device) health {
	if found := m.drivers[driver]; found != nil {
		for _, p := range slices.Backward(found.plugins) {
			if r, ok := p.reports.devices[deviceID{d.Pool, d.Name}]; ok {
				return r.health
			}
		}
	}
	return health{status: corev1.ResourceHealthStatusUnknown}
}
