package mvcc

// Resources returns the number of resources in the history's index.
func (s *Store) Resources() int { return len(s.state.history.resources) }

// MaxLogs is the number of idle resources that are indexed.
const MaxLogs = maxLogs
