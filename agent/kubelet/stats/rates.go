package stats

import (
	"context"
	"time"

	"skiff/agent/kubelet/cgroup"
	"skiff/internal/chans"
)

const (
	// minWindow and maxWindow limit the time between the two measurements of a rate.
	minWindow = time.Second
	maxWindow = 2 * time.Minute
	// resolution is how old a measurement must be before a new one replaces it, so that several clients do
	// not shorten each other's windows.
	resolution = 10 * time.Second
)

// rates computes the rates of CPU usage. It only keeps a measurement for a while after somebody has
// asked.
type rates struct {
	at time.Time
	// used maps the paths of cgroups to their CPU time.
	used   map[string]time.Duration
	forget *time.Timer
}

// nodeKey is the key of the whole node in rates.used.
const nodeKey = "node"

// rate is CPU usage per second, averaged over a window that ends now.
type rate struct {
	cores  float64
	window time.Duration
}

// of returns the rate of a cgroup.
func (r *rates) of(path string, u *cgroup.Usage) rate {
	return r.since(path, u.Created, u.At, u.CPU.Total)
}

func (r *rates) since(key string, created, now time.Time, used time.Duration) rate {
	before, known := r.used[key]
	since := r.at
	if !known && created.After(since) && now.Sub(created) >= minWindow {
		since = created // it started from zero
	}
	before = min(before, used)
	window := now.Sub(since)
	if window <= 0 {
		return rate{}
	}
	return rate{float64(used-before) / float64(window), window}
}

// usable reports whether the last measurement is suitable for rates that end now.
func (r *rates) usable(now time.Time) bool {
	age := now.Sub(r.at)
	return r.used != nil && age >= minWindow && age <= maxWindow
}

// readWithRates reads the usage of all pods, and returns the measurement that their rates begin with. If
// nobody has asked recently, it takes two measurements, so that the first answer is complete as well.
func (c *Collector) readWithRates(ctx context.Context, all bool) ([]podUsage, *rates, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.rates.usable(time.Now()) {
		if c.rates.used == nil || time.Since(c.rates.at) > maxWindow {
			pods, err := c.read(false)
			if err != nil {
				return nil, nil, err
			}
			c.remember(pods)
		}
		if !chans.Sleep(ctx, time.Until(c.rates.at.Add(minWindow))) {
			return nil, nil, ctx.Err()
		}
	}
	pods, err := c.read(all)
	if err != nil {
		return nil, nil, err
	}
	last := c.rates
	if time.Since(last.at) >= resolution {
		c.remember(pods)
	}
	return pods, &last, nil
}

// remember makes pods the measurement for the next rates.
func (c *Collector) remember(pods []podUsage) {
	if c.rates.forget != nil {
		c.rates.forget.Stop()
	}
	r := rates{at: time.Now(), used: map[string]time.Duration{}}
	if used, _, err := processorTime(); err == nil {
		r.used[nodeKey] = used
	}
	for i := range pods {
		r.used[pods[i].path] = pods[i].usage.CPU.Total
		for _, m := range pods[i].containers {
			r.used[m.path] = m.usage.CPU.Total
		}
	}
	r.forget = time.AfterFunc(maxWindow, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.rates.at.Equal(r.at) {
			c.rates = rates{}
		}
	})
	c.rates = r
}
