package raftlog

// StopRecycling makes sure that the current files are removed when their last entries are.
// Otherwise they would be reused, and old entries could be read in them until they are overwritten.
func (l *Log) StopRecycling() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	for len(l.spares) > 0 {
		spare := l.spares[0]
		l.spares = l.spares[1:]
		if err := l.remove(spare); err != nil {
			return err
		}
	}
	if err := l.ensureSpare(0); err != nil {
		return err
	}
	for _, j := range l.journals {
		j.retired = true
	}
	return nil
}

// Retired reports whether a retired file still exists.
func (l *Log) Retired() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.journals[0].retired
}
