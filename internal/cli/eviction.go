package cli

import (
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/agent/kubelet"
	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/eviction"
)

const (
	flagEvictionHard       = "eviction-hard"
	flagEvictionSoft       = "eviction-soft"
	flagEvictionSoftGrace  = "eviction-soft-grace-period"
	flagEvictionReclaim    = "eviction-minimum-reclaim"
	flagEvictionMaxGrace   = "eviction-max-pod-grace-period"
	flagEvictionTransition = "eviction-pressure-transition-period"
	flagImageGCHigh        = "image-gc-high-threshold"
	flagImageGCLow         = "image-gc-low-threshold"
	flagImageGCMinAge      = "image-minimum-gc-age"
	flagImageGCMaxAge      = "image-maximum-gc-age"
	flagSwapBehavior       = "memory-swap-behavior"
)

// evictionFlags returns the flags for what happens when memory or disk space runs out.
func evictionFlags() []cli.Flag {
	return []cli.Flag{
		listFlag(flagEvictionHard, "evict pods at once when less than this is left, SIGNAL<AMOUNT, such as memory.available<200Mi or nodefs.available<10%; other signals keep their defaults, and 0% turns one off"),
		listFlag(flagEvictionSoft, "evict pods when less than this is left for a grace period, like "+flagEvictionHard),
		listFlag(flagEvictionSoftGrace, "the grace period, SIGNAL=DURATION, for each signal in "+flagEvictionSoft),
		listFlag(flagEvictionReclaim, "how much more than the threshold to free, SIGNAL=AMOUNT"),
		stringFlag(flagEvictionMaxGrace, "-1", "maximum number of seconds that a pod gets to stop when a soft threshold is met, -1 for the pod's own grace period"),
		stringFlag(flagEvictionTransition, eviction.DefaultPressureTransitionPeriod.String(), "how long no new pods are accepted after resource pressure has ended"),
		stringFlag(flagImageGCHigh, "", "disk usage in percent at which unused images are removed; default: 85, but only when less than 3 GiB are free"),
		stringFlag(flagImageGCLow, "", "disk usage in percent at which image removal stops; default: 80, or 4 GiB free"),
		stringFlag(flagImageGCMinAge, "2m", "how long an image stays after it was pulled"),
		stringFlag(flagImageGCMaxAge, "0", "remove images that have been unused for this long, 0 for never"),
		stringFlag(flagSwapBehavior, string(container.NoSwap), "whether containers may use swap space: "+string(container.NoSwap)+", or "+string(container.LimitedSwap)+" for burstable pods with cgroup v2"),
	}
}

// freeResources reads the settings for what happens when something runs out.
func (p *parser) freeResources(k *kubelet.Options) {
	k.Eviction = eviction.Config{
		Hard: eviction.DefaultHard(), Soft: p.thresholds(flagEvictionSoft), GracePeriods: map[eviction.Signal]time.Duration{},
		MinimumReclaim: p.thresholds(flagEvictionReclaim), MaxPodGracePeriod: int64(p.number(flagEvictionMaxGrace)), PressureTransitionPeriod: p.duration(flagEvictionTransition),
	}
	maps.Copy(k.Eviction.Hard, p.thresholds(flagEvictionHard))
	for signal, text := range p.signals(flagEvictionSoftGrace) {
		d, err := time.ParseDuration(text)
		if err != nil || d <= 0 {
			p.badf(flagEvictionSoftGrace, "invalid duration %q of %s; use one like 90s or 2m", text, signal)
		}
		k.Eviction.GracePeriods[signal] = d
	}
	if err := k.Eviction.Validate(); err != nil {
		p.badf(flagEvictionSoft, "%w; set it with --%s", err, flagEvictionSoftGrace)
	}
	k.ImageGCHigh = p.freeSpace(flagImageGCHigh, eviction.Amount{Quantity: 3 << 30, Fraction: 0.15})
	low := eviction.Amount{Quantity: 4 << 30, Fraction: 0.20}
	if p.String(flagImageGCHigh) != "" {
		low.Quantity = 0 // on a large disk, 4 GiB may be less than the free space at which the removal starts
	}
	k.ImageGCLow = p.freeSpace(flagImageGCLow, low)
	if high, low := p.String(flagImageGCHigh), p.String(flagImageGCLow); (high != "" || low != "") && k.ImageGCLow.Fraction < k.ImageGCHigh.Fraction {
		p.badf(flagImageGCLow, "must not be higher than --%s", flagImageGCHigh)
	}
	k.ImageMinimumGCAge, k.ImageMaximumGCAge = p.pause(flagImageGCMinAge), p.pause(flagImageGCMaxAge)
	k.SwapBehavior = container.SwapBehavior(p.String(flagSwapBehavior))
	if k.SwapBehavior != container.NoSwap && k.SwapBehavior != container.LimitedSwap {
		p.badf(flagSwapBehavior, "invalid value %q, expected %s or %s", k.SwapBehavior, container.NoSwap, container.LimitedSwap)
	}
}

// signals returns the flag's list of SIGNAL<VALUE or SIGNAL=VALUE.
func (p *parser) signals(flag string) map[eviction.Signal]string {
	all := map[eviction.Signal]string{}
	for _, s := range p.list(flag) {
		at := strings.IndexAny(s, "<=")
		if at < 0 {
			p.badf(flag, "%q has neither < nor =", s)
			continue
		}
		signal, err := eviction.ParseSignal(strings.TrimSpace(s[:at]))
		if err != nil {
			p.badf(flag, "%w", err)
			continue
		}
		all[signal] = strings.TrimSpace(s[at+1:])
	}
	return all
}

func (p *parser) thresholds(flag string) eviction.Thresholds {
	all := eviction.Thresholds{}
	for signal, text := range p.signals(flag) {
		amount, err := eviction.ParseAmount(text)
		if err != nil {
			p.badf(flag, "%s: %w", signal, err)
		}
		all[signal] = amount
	}
	return all
}

// freeSpace converts the percentage of a disk that is in use to what is free.
func (p *parser) freeSpace(flag string, byDefault eviction.Amount) eviction.Amount {
	text := p.String(flag)
	if text == "" {
		return byDefault
	}
	used, err := strconv.Atoi(text)
	if err != nil || used < 0 || used > 100 {
		p.badf(flag, "invalid percentage %q, expected 0 to 100", text)
	}
	return eviction.Amount{Fraction: float64(100-used) / 100}
}
