package resourcemanager

import (
	"encoding/json"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/cpuset"

	"skiff/internal/files/atomicfile"
)

// record is the content of the file.
type record struct {
	// StaticCPU and StaticMemory are the policies with which the assignments were made.
	StaticCPU    bool                          `json:"staticCPU"`
	StaticMemory bool                          `json:"staticMemory"`
	Pods         map[types.UID]*podAssignments `json:"pods,omitempty"`
}

// load takes over the assignments that fit the machine and the settings. The other pods get new ones.
func (m *Manager) load() error {
	var r record
	if err := atomicfile.ReadJSON(m.cfg.RecordFile, &r); err != nil {
		return err
	}
	for uid, p := range r.Pods {
		if p != nil && r.StaticCPU == m.cfg.CPU.Static && r.StaticMemory == m.cfg.Memory.Static && m.possible(p) {
			m.pods[uid] = p
		}
	}
	m.unsaved = len(m.pods) < len(r.Pods)
	return nil
}

// possible reports whether the pod's CPUs and memory nodes still exist, and are neither reserved nor taken.
func (m *Manager) possible(p *podAssignments) bool {
	for _, a := range p.Containers {
		if len(a.CPUs) > 0 && (m.cpu == nil || !cpuset.New(a.CPUs...).IsSubsetOf(m.cpu.Allocatable().Difference(m.taken()))) {
			return false
		}
		if a.MemoryNodes != 0 && (m.memory == nil || !m.memory.Fits(a.MemoryNodes, nil, a.Memory)) {
			return false
		}
	}
	return true
}

// save writes the file if it is out of date. m.mu must not be held. A full disk must not keep pods from starting, so
// a failure is only logged, and the next change tries again.
func (m *Manager) save() {
	m.saving.Lock()
	defer m.saving.Unlock()
	r := record{StaticCPU: m.cfg.CPU.Static, StaticMemory: m.cfg.Memory.Static, Pods: map[types.UID]*podAssignments{}}
	m.mu.Lock()
	due := m.unsaved
	m.unsaved = false
	for uid, p := range m.pods {
		if !p.pending {
			r.Pods[uid] = p // it does not change any more
		}
	}
	m.mu.Unlock()
	if !due {
		return
	}
	data, err := json.Marshal(r)
	if err == nil {
		// After a power failure, the pods come back in any order, in which they may not all fit.
		err = atomicfile.WriteSync(m.cfg.RecordFile, data, 0o600)
	}
	if err != nil {
		m.cfg.Log.Warn("cannot record which CPUs and memory containers have, they may get different ones after a restart", "err", err)
		m.mu.Lock()
		m.unsaved = true
		m.mu.Unlock()
	}
}
