package topology

// Hint says that NUMA nodes can provide a resource together.
type Hint struct {
	Nodes Mask
	// Preferred is true if fewer nodes would not do even on an idle machine.
	Preferred bool
}

// Supply counts the CPUs or the devices that are attached to the same NUMA nodes.
type Supply struct {
	// Total includes those that are in use.
	Total, Free int
	// Owned belong to the pod already and must be used first: those of its init containers.
	Owned int
}

// Hints returns the combinations of nodes that can provide so many CPUs or devices. The keys of supplies are
// the nodes that these are attached to, any of which will do.
func Hints(supplies map[Mask]Supply, want int) []Hint {
	var nodes Mask
	for attached := range supplies {
		nodes |= attached
	}
	var hints []Hint
	fewest := nodes.Count()
	for _, mask := range nodes.Subsets() {
		total, usable, hasOwned := 0, 0, true
		for attached, s := range supplies {
			if attached&mask != 0 {
				total, usable = total+s.Total, usable+s.Free+s.Owned
			} else if s.Owned > 0 {
				hasOwned = false
			}
		}
		if total >= want {
			fewest = min(fewest, mask.Count())
		}
		if usable >= want && hasOwned {
			hints = append(hints, Hint{Nodes: mask, Preferred: mask.Count() == fewest})
		}
	}
	return hints
}

// AdmissionError is why a pod cannot get its CPUs or its memory. The fields are those of its status.
type AdmissionError struct{ Reason, Message string }

func (e *AdmissionError) Error() string { return e.Message }
