package resourcemetrics

import (
	"math"
	"slices"
)

// HistoryPath is the path in the node's API that returns a History as JSON: the sum for the pods in the
// query parameters "pod" (NAMESPACE/NAME), or without these that of the node. With "latest", it has no Minutes.
const HistoryPath = "/metrics/history"

// HistoryMinutes is how far a History goes back.
const HistoryMinutes = 240

// History is the usage of the last hours.
type History struct {
	// Latest covers the last seconds. It is nil until there have been two measurements.
	Latest *Sample `json:"latest"`
	// Minutes has one Sample per minute, the newest first. Those that were not measured are nil.
	Minutes []*Sample `json:"minutes"`
}

// Sample is the usage of a node or of pods at one time.
type Sample struct {
	// CPU is in cores, Memory is the working set in bytes.
	CPU    float32 `json:"cpu"`
	Memory float32 `json:"memory"`
	// Disk is, for a node, the bytes in use on the file system of its data directory. For pods, it is the
	// bytes that they read and write per second.
	Disk float32 `json:"disk"`
	// Received and Sent are in bytes per second.
	Received float32 `json:"received"`
	Sent     float32 `json:"sent"`
}

// Add adds the usage in other to h. It ignores minutes beyond HistoryMinutes.
func (h *History) Add(other *History) {
	h.Latest = h.Latest.Plus(other.Latest)
	for i, s := range other.Minutes[:min(len(other.Minutes), HistoryMinutes)] {
		if i == len(h.Minutes) {
			h.Minutes = append(h.Minutes, nil)
		}
		h.Minutes[i] = h.Minutes[i].Plus(s)
	}
}

// Plus adds other to s, or to a new Sample if s is nil, and returns that.
func (s *Sample) Plus(other *Sample) *Sample {
	if other == nil {
		return s
	}
	if s == nil {
		s = &Sample{}
	}
	// A node can report anything, and JSON has no infinity.
	add := func(sum *float32, v float32) { *sum += min(max(v, 0), 1e20) }
	add(&s.CPU, other.CPU)
	add(&s.Memory, other.Memory)
	add(&s.Disk, other.Disk)
	add(&s.Received, other.Received)
	add(&s.Sent, other.Sent)
	return s
}

// Packed is a Sample in half of its size. Each value is a float32 without its sign and its last 15 bits, which is
// accurate to 0.2 %.
type Packed [5]uint16

// Unmeasured stands for a minute without a sample. Its first value is not a number.
var Unmeasured = Packed{math.MaxUint16}

// Pack returns the sample in half of its size.
func (s Sample) Pack() (p Packed) {
	for i, v := range [...]float32{s.CPU, s.Memory, s.Disk, s.Received, s.Sent} {
		p[i] = uint16((math.Float32bits(v) + 1<<14) >> 15)
	}
	return p
}

// Unpack returns nil for Unmeasured, and whatever else is not a number.
func (p Packed) Unpack() *Sample {
	if slices.Max(p[:]) >= 0xff00 {
		return nil
	}
	at := func(i int) float32 { return math.Float32frombits(uint32(p[i]) << 15) }
	return &Sample{CPU: at(0), Memory: at(1), Disk: at(2), Received: at(3), Sent: at(4)}
}

// MeansPath is the path in the node's API that returns Means as JSON.
const MeansPath = "/metrics/history/means"

// MeanMinutes is the time that Means cover.
const MeanMinutes = 5

// Means is the usage of a node, and of its pods by NAMESPACE/NAME. What has not been measured is nil.
type Means struct {
	Node *Sample            `json:"node"`
	Pods map[string]*Sample `json:"pods"`
}

// Mean returns that of the samples that are not nil, or nil.
func Mean(samples []*Sample) *Sample {
	var sum *Sample
	var n float32
	for _, s := range samples {
		if s != nil {
			sum, n = sum.Plus(s), n+1
		}
	}
	if sum == nil {
		return nil
	}
	return &Sample{sum.CPU / n, sum.Memory / n, sum.Disk / n, sum.Received / n, sum.Sent / n}
}
