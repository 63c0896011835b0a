package device

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/files/atomicfile"
)

// record is the content of the file.
type record struct {
	BootID string `json:"bootID"`
	// Resources are the names of the resources that plugins provide. Until the plugins are back, pods wait for
	// them instead of starting without devices.
	Resources []string                 `json:"resources"`
	Pods      map[types.UID]podDevices `json:"pods,omitempty"`
}

func (m *Manager) load() error {
	var r record
	if err := atomicfile.ReadJSON(m.cfg.RecordFile, &r); err != nil {
		return err
	}
	for _, name := range r.Resources {
		m.resources[name] = &provided{}
	}
	if r.BootID == m.cfg.BootID && r.Pods != nil {
		m.pods = r.Pods
	}
	return nil
}

// save writes the file. m.mu must not be held.
func (m *Manager) save() error {
	m.saving.Lock()
	defer m.saving.Unlock()
	data, err := m.encode()
	if err != nil {
		return err
	}
	// Without the names of the resources, pods would start without devices after a power failure.
	return atomicfile.WriteSync(m.cfg.RecordFile, data, 0o600)
}

// saveSoon writes the file in the background, for changes that the next process finds out by itself if the file is
// not written any more.
func (m *Manager) saveSoon(failure string) {
	_ = m.spawn(func(context.Context) {
		if err := m.save(); err != nil {
			m.cfg.Log.Warn(failure, "err", err)
		}
	})
}

func (m *Manager) encode() ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := record{BootID: m.cfg.BootID, Resources: slices.Sorted(maps.Keys(m.resources)), Pods: map[types.UID]podDevices{}}
	for uid, containers := range m.pods {
		kept := podDevices{}
		for name, resources := range containers {
			done := maps.Clone(resources)
			maps.DeleteFunc(done, func(_ string, a *allocation) bool { return a.pending })
			if len(done) > 0 {
				kept[name] = done
			}
		}
		if len(kept) > 0 {
			r.Pods[uid] = kept
		}
	}
	return json.Marshal(r)
}
