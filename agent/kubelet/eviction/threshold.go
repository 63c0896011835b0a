package eviction

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/files/diskusage"
	"skiff/internal/kube/quantity"
)

// Signal is something that can run out. The names are upstream's.
type Signal string

// The signals for which users can set thresholds.
const (
	MemoryAvailable   Signal = "memory.available"
	NodeFsAvailable   Signal = "nodefs.available"
	NodeFsInodesFree  Signal = "nodefs.inodesFree"
	ImageFsAvailable  Signal = "imagefs.available"
	ImageFsInodesFree Signal = "imagefs.inodesFree"
	PIDAvailable      Signal = "pid.available"
)

// allocatableMemory is the memory that pods may still use together. It has the hard threshold of MemoryAvailable.
const allocatableMemory Signal = "allocatableMemory.available"

// stalledMemory is what is free or a cache while processes wait for memory. The cache is too small for their code then, and
// a small box freezes long before MemoryAvailable is low. It has stalledThreshold, unless that has no hard threshold.
const stalledMemory Signal = "stalledMemory.available"

var stalledThreshold = Amount{Quantity: 128 << 20, Fraction: 0.125}

// isDerived reports whether a signal has no threshold of its own.
func (s Signal) isDerived() bool { return s == allocatableMemory || s == stalledMemory }

// resources that are not in the API.
const (
	inodes corev1.ResourceName = "inodes"
	pids   corev1.ResourceName = "pids"
)

// kind describes a signal: what runs out, and the condition of a node without it.
type kind struct {
	resource  corev1.ResourceName
	condition corev1.NodeConditionType
}

var kinds = map[Signal]kind{
	MemoryAvailable:   {corev1.ResourceMemory, corev1.NodeMemoryPressure},
	allocatableMemory: {corev1.ResourceMemory, corev1.NodeMemoryPressure},
	stalledMemory:     {corev1.ResourceMemory, corev1.NodeMemoryPressure},
	NodeFsAvailable:   {corev1.ResourceEphemeralStorage, corev1.NodeDiskPressure},
	NodeFsInodesFree:  {inodes, corev1.NodeDiskPressure},
	ImageFsAvailable:  {corev1.ResourceEphemeralStorage, corev1.NodeDiskPressure},
	ImageFsInodesFree: {inodes, corev1.NodeDiskPressure},
	PIDAvailable:      {pids, corev1.NodePIDPressure},
}

// Amount is a quantity or a fraction of the capacity, and if both are set, the smaller of them.
type Amount struct {
	Quantity int64
	Fraction float64
}

// Of returns the amount for a capacity.
func (a Amount) Of(capacity int64) int64 {
	part := int64(float64(capacity) * a.Fraction)
	if a.Fraction == 0 || a.Quantity != 0 && a.Quantity < part {
		return a.Quantity
	}
	return part
}

// Thresholds are amounts by signal. Pods are evicted when less than that is left.
type Thresholds map[Signal]Amount

// DefaultHard returns the default hard thresholds. They are upstream's, but smaller on small boxes, where 100 MiB is
// much of the memory, and on large disks, of which a tenth is more than pods need to keep running.
func DefaultHard() Thresholds {
	return Thresholds{
		MemoryAvailable:  {Quantity: 100 << 20, Fraction: 0.05},
		NodeFsAvailable:  {Quantity: 1 << 30, Fraction: 0.05},
		NodeFsInodesFree: {Fraction: 0.05},
		ImageFsAvailable: {Quantity: 1 << 30, Fraction: 0.05}, ImageFsInodesFree: {Fraction: 0.05},
	}
}

// Config configures evictions. The fields correspond to those of upstream's KubeletConfiguration whose names begin
// with eviction.
type Config struct {
	// Hard thresholds lead to evictions at once. If it is nil, there are none.
	Hard Thresholds
	// Soft thresholds lead to evictions after the time in GracePeriods, which must have the same keys.
	Soft         Thresholds
	GracePeriods map[Signal]time.Duration
	// MinimumReclaim is how much more than the threshold must be available before evictions end.
	MinimumReclaim Thresholds
	// MaxPodGracePeriod limits the grace period of pods when a soft threshold is met, in seconds. A negative value
	// means the pod's own.
	MaxPodGracePeriod int64
	// PressureTransitionPeriod is how long a node's condition lasts after the pressure has ended.
	PressureTransitionPeriod time.Duration
}

// DefaultPressureTransitionPeriod is upstream's default.
const DefaultPressureTransitionPeriod = 5 * time.Minute

// Validate checks that each soft threshold has a grace period.
func (c Config) Validate() error {
	for signal := range c.Soft {
		if _, ok := c.GracePeriods[signal]; !ok {
			return fmt.Errorf("the soft threshold of %s has no grace period", signal)
		}
	}
	return nil
}

// Uses reports whether there is a threshold for a signal.
func (c Config) Uses(signal Signal) bool {
	_, hard := c.Hard[signal]
	_, soft := c.Soft[signal]
	return hard || soft
}

// Reserved returns how much of a capacity pods cannot use, because they would be evicted.
func (c Config) Reserved(signal Signal, capacity int64) int64 { return c.Hard[signal].Of(capacity) }

// KeepFree returns a function for how much images must leave free of a file system with that size and number of inodes, so
// that no pod is evicted because of them. node is a directory on the file system with volumes and logs, images one on that
// with the images.
func (c Config) KeepFree(node, images string) func(size, inodes int64) (bytes, files int64) {
	shared := sync.OnceValue(func() bool { return diskusage.SameDisk(node, images) })
	return func(size, inodes int64) (bytes, files int64) {
		bytes, files = c.Reserved(ImageFsAvailable, size), c.Reserved(ImageFsInodesFree, inodes)
		if shared() {
			bytes, files = max(bytes, c.Reserved(NodeFsAvailable, size)), max(files, c.Reserved(NodeFsInodesFree, inodes))
		}
		return bytes, files
	}
}

// threshold is one threshold of a Config.
type threshold struct {
	signal  Signal
	value   Amount
	reclaim Amount
	// grace is 0 for a hard threshold.
	grace time.Duration
}

// thresholds returns all thresholds that are not turned off. Those for memory come first, because it runs out fast.
func (c Config) thresholds() []threshold {
	var all []threshold
	for _, signal := range []Signal{MemoryAvailable, allocatableMemory, stalledMemory, NodeFsAvailable, ImageFsAvailable, NodeFsInodesFree, ImageFsInodesFree, PIDAvailable} {
		key := signal
		if signal.isDerived() {
			key = MemoryAvailable
		}
		if value := c.Hard[key]; value != (Amount{}) {
			if signal == stalledMemory {
				value = stalledThreshold
			}
			all = append(all, threshold{signal: signal, value: value, reclaim: c.MinimumReclaim[key]})
		}
		if value := c.Soft[signal]; value != (Amount{}) {
			all = append(all, threshold{signal: signal, value: value, reclaim: c.MinimumReclaim[key], grace: c.GracePeriods[signal]})
		}
	}
	return all
}

// ParseSignal returns the signal with that name.
func ParseSignal(name string) (Signal, error) {
	signal := Signal(name)
	if _, ok := kinds[signal]; ok && !signal.isDerived() {
		return signal, nil
	}
	if strings.HasPrefix(name, "containerfs.") {
		return "", fmt.Errorf("%s has the threshold of the file system on which containers are: set nodefs or imagefs", name)
	}
	known := slices.DeleteFunc(slices.Sorted(maps.Keys(kinds)), Signal.isDerived)
	return "", fmt.Errorf("unknown signal %q, expected one of %v", name, known)
}

// ParseAmount parses a quantity, such as 100Mi, or a percentage, such as 5%.
func ParseAmount(text string) (Amount, error) {
	if number, ok := strings.CutSuffix(text, "%"); ok {
		percent, err := strconv.ParseFloat(number, 64)
		if err != nil || !(percent >= 0 && percent <= 100) {
			return Amount{}, fmt.Errorf("invalid percentage %q", text)
		}
		if percent == 100 {
			percent = 0 // as in upstream, this also turns a threshold off
		}
		return Amount{Fraction: percent / 100}, nil
	}
	q, err := quantity.Parse(text)
	if err != nil {
		return Amount{}, err
	}
	if q.Sign() < 0 {
		return Amount{}, errors.New("a negative quantity")
	}
	return Amount{Quantity: q.Value()}, nil
}
