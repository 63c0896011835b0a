// Package userns allocates user and group IDs for pods with their own user namespace (hostUsers:
// false, KEP-127). Each pod gets a block of 65536 IDs on the node, which no other pod and none of
// the node's users has.
//
// A pod's block is recorded in a file in the pod's directory. So it is still known after a restart,
// and is removed with the pod's other files.
package userns

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/files/atomicfile"
)

// Size is the number of IDs per pod.
const Size = 1 << 16

// lastBlock excludes the highest IDs, because (uid_t)-1 means "no user".
const lastBlock = 1<<32/Size - 2

// starts is the number of blocks at which a node's allocations can begin. As with upstream's kubelet, pods on
// different nodes then rarely have the same IDs.
const starts = 256

const fileName = "userns"

// Allocator allocates blocks of IDs. It is safe for concurrent use.
type Allocator struct {
	dir string
	// start is the block at which a search begins.
	start uint32

	mu    sync.Mutex
	byPod map[types.UID]uint32
	taken map[uint32]bool
}

// New returns an Allocator for the pods whose directories are below dir. It loads the existing
// allocations.
func New(dir string) (*Allocator, error) {
	a := &Allocator{dir: dir, start: 1 + rand.Uint32N(starts), byPod: map[types.UID]uint32{}, taken: map[uint32]bool{}}
	names, err := filepath.Glob(filepath.Join(dir, "*", fileName))
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			return nil, fmt.Errorf("read a pod's user namespace: %w", err)
		}
		block, err := strconv.ParseUint(strings.TrimSpace(string(data)), 10, 16)
		if err != nil || block == 0 {
			// The file was damaged by a power failure, so the pod is not running any more.
			if err := os.Remove(name); err != nil {
				return nil, fmt.Errorf("remove invalid user namespace of a pod: %w", err)
			}
			continue
		}
		a.record(types.UID(filepath.Base(filepath.Dir(name))), uint32(block))
	}
	return a, nil
}

func (a *Allocator) record(pod types.UID, block uint32) {
	a.byPod[pod] = block
	a.taken[block] = true
}

// Allocate returns the first ID of the pod's block. It allocates a block if the pod has none. The
// pod's directory must exist.
func (a *Allocator) Allocate(pod types.UID) (first uint32, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if block, ok := a.byPod[pod]; ok {
		return block * Size, nil
	}
	for i := range uint32(lastBlock) {
		block := 1 + (a.start-1+i)%lastBlock
		if a.taken[block] {
			continue
		}
		if err := a.write(pod, block); err != nil {
			return 0, fmt.Errorf("create user namespace: %w", err)
		}
		a.record(pod, block)
		return block * Size, nil
	}
	return 0, errors.New("could not find an empty slot to allocate a user namespace")
}

func (a *Allocator) write(pod types.UID, block uint32) error {
	return os.WriteFile(filepath.Join(a.dir, string(pod), fileName), []byte(strconv.FormatUint(uint64(block), 10)+"\n"), 0o600)
}

// Release frees the pod's block. None of the pod's processes may be running.
func (a *Allocator) Release(pod types.UID) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	block, ok := a.byPod[pod]
	if !ok {
		return nil
	}
	if err := atomicfile.Remove(filepath.Join(a.dir, string(pod), fileName)); err != nil {
		return fmt.Errorf("release user namespace: %w", err)
	}
	delete(a.byPod, pod)
	delete(a.taken, block)
	return nil
}
