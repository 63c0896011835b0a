package mvcc

// itemOverhead bounds the bytes that an encoded item needs for its revision and its lengths.
const itemOverhead = 16

// sizeOf returns the bytes of an item, 0 if it does not exist.
func sizeOf(key, value int, exists bool) int64 {
	if !exists {
		return 0
	}
	return int64(key + value + itemOverhead)
}

// Size returns the bytes of all items, without compression. known is false until Measure has been called.
func (s *State) Size() (bytes int64, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size, s.sizeKnown
}

// Measure reads all items, unless their size is known. From then on, Apply keeps it up to date, until Reset.
func (s *State) Measure() error {
	s.mu.Lock()
	if s.sizeKnown {
		s.mu.Unlock()
		return nil
	}
	backend, missing := s.backend, -s.size
	v, err := backend.View()
	s.mu.Unlock()
	if err != nil {
		return err
	}
	defer v.Close()
	v.Ascend("", "", func(b Borrowed) bool {
		key := len(b.Key)
		if b.Item != nil {
			key = len(b.Item.Key)
		}
		missing += sizeOf(key, b.Len(), true)
		return true
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.backend == backend && !s.sizeKnown {
		s.size, s.sizeKnown = s.size+missing, true
	}
	return nil
}
