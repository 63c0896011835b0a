// Package budget limits the memory that the pods of a namespace take outside of their own cgroups, in the kubelet, the
// container runtime and the kernel. A small pod can ask for much: each of its containers can have the variables of
// a large ConfigMap, and each of its volumes the files.
package budget

import (
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Holder is what keeps the memory, which determines until when.
type Holder int

const (
	// Kernel keeps files, mounts and rules until the pod has ended.
	Kernel Holder = iota
	// Runtime keeps the configurations of containers until the pod is deleted.
	Runtime
)

// maxEntries limits the mounts and host ports of a namespace however much memory there is. The kernel allows
// 100,000 mounts, and compares each connection to the node with all host ports.
const maxEntries = 8192

// Budget is safe for concurrent use. nil has no limits.
type Budget struct {
	limit int64

	mu       sync.Mutex
	used     map[string]int64
	accounts map[accountKey]*account
}

type accountKey struct {
	pod    types.UID
	holder Holder
}

type account struct {
	namespace string
	items     map[string]int64
}

// New returns a budget that gives each namespace an eighth of a node's memory, and at least 32 MiB.
func New(memory int64) *Budget {
	return &Budget{limit: max(32<<20, memory/8), used: map[string]int64{}, accounts: map[accountKey]*account{}}
}

// Charge raises what an item of a pod takes to a number of bytes. It never lowers that, so what has succeeded once
// succeeds again. It returns an error, and changes nothing, if the pod's namespace has too little left.
func (b *Budget) Charge(pod *corev1.Pod, holder Holder, item string, bytes int64) error {
	if b == nil || bytes <= 0 {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	key := accountKey{pod.UID, holder}
	a := b.accounts[key]
	if a == nil {
		a = &account{namespace: pod.Namespace, items: map[string]int64{}}
	}
	more := bytes - a.items[item]
	if more <= 0 {
		return nil
	}
	if b.used[a.namespace]+more > b.limit {
		return fmt.Errorf("the pods of namespace %s have too many variables, files from the API, mounts and host ports for this node (%d MiB or %d mounts and ports in total): "+
			"delete pods, or make them smaller", a.namespace, b.limit>>20, maxEntries)
	}
	b.accounts[key], a.items[item] = a, bytes
	b.used[a.namespace] += more
	return nil
}

// ChargeEntries is like Charge for a number of mounts or host ports.
func (b *Budget) ChargeEntries(pod *corev1.Pod, item string, n int) error {
	if b == nil {
		return nil
	}
	return b.Charge(pod, Kernel, item, int64(n)*(b.limit/maxEntries))
}

// Release returns what a holder has kept for a pod.
func (b *Budget) Release(pod types.UID, holder Holder) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	key := accountKey{pod, holder}
	a := b.accounts[key]
	if a == nil {
		return
	}
	delete(b.accounts, key)
	for _, bytes := range a.items {
		b.used[a.namespace] -= bytes
	}
	if b.used[a.namespace] == 0 {
		delete(b.used, a.namespace)
	}
}
