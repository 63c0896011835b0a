package dra

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/files/atomicfile"
)

// record is the content of the file.
type record struct {
	BootID string `json:"bootID"`
	// Drivers are those that may have ResourceSlices for the node.
	Drivers []string                 `json:"drivers,omitempty"`
	Claims  map[types.UID]*claim     `json:"claims,omitempty"`
	Pods    map[types.UID]*podClaims `json:"pods,omitempty"`
}

// claim is a ResourceClaim that a pod of the node uses.
type claim struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Allocation is a hash of the allocated devices and their configuration.
	Allocation string `json:"allocation"`
	// Exclusive are the devices that no other claim may have at the same time, as DRIVER/POOL/NAME.
	Exclusive []string `json:"exclusive,omitempty"`
	// Drivers are those that may have prepared something.
	Drivers map[string]*preparation `json:"drivers"`
}

// preparation is what one driver has done for a claim.
type preparation struct {
	Done    bool     `json:"done,omitempty"`
	Devices []device `json:"devices,omitempty"`
	// call is not nil while the driver is called for the claim, and closed afterwards.
	call chan struct{}
	// reported is the health of Devices that the pods were last told of.
	reported []health
}

// device is a prepared device.
type device struct {
	Pool    string  `json:"pool"`
	Name    string  `json:"name"`
	ShareID *string `json:"shareID,omitempty"`
	// Requests are the claim's requests that the device is for. It is for all if there are none.
	Requests []string `json:"requests,omitempty"`
	CDI      []string `json:"cdi,omitempty"`
}

// podClaims are the claims of a pod.
type podClaims struct {
	// Claims also contains those that no container refers to.
	Claims     []types.UID            `json:"claims"`
	Containers map[string][]reference `json:"containers,omitempty"`
	// Ending is true once Unprepare was called. Claims then only contains those of which this is the last pod.
	Ending bool `json:"ending,omitempty"`
	// recorded is true once the file contains the pod.
	recorded bool
}

// reference is a container's reference to a claim.
type reference struct {
	Claim types.UID `json:"claim"`
	// Name is the claim's name in the pod's spec, "" for the claim of its extended resources.
	Name string `json:"name,omitempty"`
	// Request is "" if the container gets the devices of all requests.
	Request string `json:"request,omitempty"`
}

func (m *Manager) load() error {
	var r record
	if err := atomicfile.ReadJSON(m.cfg.RecordFile, &r); err != nil {
		return err
	}
	if !r.complete() {
		return fmt.Errorf("%s: entries are missing", m.cfg.RecordFile)
	}
	for _, name := range r.Drivers {
		m.drivers[name] = &driver{}
	}
	for uid, c := range r.Claims {
		for _, p := range c.Drivers {
			p.Done = p.Done && r.BootID == m.cfg.BootID
		}
		m.claims[uid] = c
	}
	for uid, p := range r.Pods {
		p.recorded, m.pods[uid] = true, p
	}
	return nil
}

// complete reports whether everything exists that the record refers to.
func (r *record) complete() bool {
	for _, c := range r.Claims {
		if c == nil || c.Drivers == nil || slices.Contains(slices.Collect(maps.Values(c.Drivers)), nil) {
			return false
		}
	}
	for _, p := range r.Pods {
		if p == nil || slices.ContainsFunc(p.Claims, func(uid types.UID) bool { return r.Claims[uid] == nil }) {
			return false
		}
	}
	return true
}

// save writes the file. m.mu must not be held.
func (m *Manager) save() error {
	m.saving.Lock()
	defer m.saving.Unlock()
	m.mu.Lock()
	data, err := json.Marshal(record{BootID: m.cfg.BootID, Drivers: slices.Sorted(maps.Keys(m.drivers)), Claims: m.claims, Pods: m.pods})
	m.mu.Unlock()
	if err != nil {
		return err
	}
	// What a driver has prepared may outlast a power failure, and so must the duty to unprepare it.
	return atomicfile.WriteSync(m.cfg.RecordFile, data, 0o600)
}

// trySave writes the file after a change that must not fail on a full disk. If it is lost, the next process repeats a call.
func (m *Manager) trySave() {
	if err := m.save(); err != nil {
		m.cfg.Log.Warn("cannot record the state of DRA drivers and ResourceClaims", "err", err)
	}
}
