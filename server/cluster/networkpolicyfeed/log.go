package networkpolicyfeed

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"skiff/internal/protocol/networkpolicy"
)

// history is the number of changes that a client can be behind without getting all objects again.
const history = 4096

// changeLog has the current objects, and the keys of the latest changes.
type changeLog struct {
	mu sync.Mutex
	// epoch distinguishes the versions of this log from those of other servers and processes.
	epoch   string
	objects map[string]json.RawMessage
	// policies has the keys of the objects that are policies.
	policies map[string]bool
	// version counts the changes. recent has the keys of the last ones.
	version int
	recent  []string
	// changed is closed and replaced with each new version.
	changed chan struct{}
}

func newChangeLog() *changeLog {
	l := &changeLog{changed: make(chan struct{})}
	l.reset()
	return l
}

// reset removes all objects.
func (l *changeLog) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epoch, l.objects, l.policies, l.recent = rand.Text(), map[string]json.RawMessage{}, map[string]bool{}, nil
	l.notify()
}

func (l *changeLog) notify() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// hasPoliciesAfter records changes of policies, and reports whether any remain.
func (l *changeLog) hasPoliciesAfter(changes map[string]json.RawMessage) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, value := range changes {
		if value == nil {
			delete(l.policies, key)
		} else {
			l.policies[key] = true
		}
	}
	return len(l.policies) > 0
}

// append replaces objects, or removes those that are nil. It ignores those that are unchanged, as after
// most updates of a pod's status.
func (l *changeLog) append(changes map[string]json.RawMessage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.version
	for key, value := range changes {
		if bytes.Equal(l.objects[key], value) {
			continue
		}
		if l.objects[key] = value; value == nil {
			delete(l.objects, key)
		}
		l.recent = append(l.recent, key)
		l.version++
	}
	if len(l.recent) > 2*history {
		l.recent = slices.Clone(l.recent[len(l.recent)-history:])
	}
	if l.version != before {
		l.notify()
	}
}

// since returns the changes after a version. If there are none, it also returns a channel that is closed
// with the next one.
func (l *changeLog) since(version string) (networkpolicy.Update, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	u := networkpolicy.Update{Version: l.epoch + "." + strconv.Itoa(l.version)}
	epoch, number, _ := strings.Cut(version, ".")
	has, err := strconv.Atoi(number)
	switch {
	case err != nil || epoch != l.epoch || has > l.version || has < l.version-len(l.recent):
		u.Full, u.Objects = true, maps.Clone(l.objects)
	case has == l.version:
		return u, l.changed
	default:
		u.Objects = map[string]json.RawMessage{}
		for _, key := range l.recent[len(l.recent)-(l.version-has):] {
			u.Objects[key] = l.objects[key]
		}
	}
	return u, nil
}
