package resourcemetrics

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
	h.Latest = h.Latest.plus(other.Latest)
	for i, s := range other.Minutes[:min(len(other.Minutes), HistoryMinutes)] {
		if i == len(h.Minutes) {
			h.Minutes = append(h.Minutes, nil)
		}
		h.Minutes[i] = h.Minutes[i].plus(s)
	}
}

// plus adds other to s, or to a new Sample if s is nil, and returns that.
func (s *Sample) plus(other *Sample) *Sample {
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
