package mvcc

// Resources returns the number of resources in the history's index.
func (s *Store) Resources() int { return len(s.state.history.resources) }

// MaxLogs is the number of idle resources that are indexed.
const MaxLogs = maxLogs

// Indexes returns the number of indexes for lists.
func (s *State) Indexes() int { return len(s.indexes.all) }

// MinIndexed is the number of keys from which lists use an index.
const MinIndexed = minIndexed
