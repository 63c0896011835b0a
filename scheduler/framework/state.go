package framework

import "slices"

// CycleState stores the plugins' data for one pod during one cycle. It is not safe for concurrent
// use.
type CycleState struct {
	values map[string]any
	// skipFilter and skipScore contain the names of plugins that returned Skip.
	skipFilter, skipScore []string
	// filter caches the plugins that Framework.Filter runs.
	filter []FilterPlugin
	// batch is set by FindFeasible.
	batch *batch
}

// NewCycleState returns an empty CycleState.
func NewCycleState() *CycleState {
	return &CycleState{values: map[string]any{}}
}

// filters returns the plugins that have not returned Skip.
func (c *CycleState) filters(all []FilterPlugin) []FilterPlugin {
	return slices.DeleteFunc(slices.Clone(all), func(p FilterPlugin) bool { return slices.Contains(c.skipFilter, p.Name()) })
}

// StateData is a value that changes after PreFilter; see PreFilterExtensions.
type StateData interface{ Clone() StateData }

// Clone returns a copy in which PreFilterExtensions can change the values.
func (c *CycleState) Clone() *CycleState {
	next := *c
	next.values = make(map[string]any, len(c.values))
	for key, value := range c.values {
		if data, ok := value.(StateData); ok {
			value = data.Clone()
		}
		next.values[key] = value
	}
	return &next
}

// Write stores a value. Each plugin uses its own keys.
func (c *CycleState) Write(key string, value any) { c.values[key] = value }

// Read returns the value that Write stored, or the zero value if there is none.
func Read[T any](s *CycleState, key string) T {
	v, _ := s.values[key].(T)
	return v
}
