package offline

import (
	"encoding/json"
	"maps"
	"slices"
	"time"
)

// bucketPolicy has the objects of package networkpolicy. It is written together with the pods, so that none is restored
// without its policies.
const bucketPolicy bucket = "network-policies"

// SavePolicyObjects implements netpol.Saved.
func (s *Store) SavePolicyObjects(objects map[string]json.RawMessage, full, urgent bool) {
	if full {
		objects = s.withRemovals(objects)
	}
	wait := lazily
	if urgent {
		wait = promptly
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, value := range objects {
		if s.policyObjects[key] = value; value == nil {
			delete(s.policyObjects, key)
		}
		s.markPolicyObject(key, value, wait)
	}
}

// withRemovals returns the objects, and nil for the keys of all others.
func (s *Store) withRemovals(objects map[string]json.RawMessage) map[string]json.RawMessage {
	keys, err := s.file.keys(bucketPolicy)
	if err != nil {
		s.log.Warn("cannot read the offline store", "resource", string(bucketPolicy), "err", err)
	}
	s.mu.Lock()
	keys = slices.AppendSeq(keys, maps.Keys(s.policyObjects))
	s.mu.Unlock()
	all := map[string]json.RawMessage{}
	for _, key := range keys {
		all[key] = nil
	}
	maps.Copy(all, objects)
	return all
}

// markPolicyObject is like mark.
func (s *Store) markPolicyObject(key string, value []byte, wait time.Duration) {
	s.mark(slot{bucketPolicy, key}, func() ([]byte, error) { return value, nil }, wait)
}

// LoadPolicyObjects implements netpol.Saved.
func (s *Store) LoadPolicyObjects() (map[string]json.RawMessage, bool) {
	if !s.Complete() {
		return nil, false
	}
	objects := map[string]json.RawMessage{}
	err := s.file.each(bucketPolicy, func(key string, value []byte) error {
		objects[key] = slices.Clone(value)
		return nil
	})
	return objects, err == nil
}
