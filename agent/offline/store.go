package offline

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/chans"
)

// Store holds on disk what a node knows of its cluster. It is safe for concurrent use.
type Store struct {
	log    *slog.Logger
	file   *file
	server serverMonitor
	// client and node are set by Factory.
	client kubernetes.Interface
	node   string

	ctx       context.Context
	cancel    context.CancelFunc
	wg        sync.WaitGroup
	recovered chan struct{}

	// These limit the rate of log messages.
	refused, unauthorized, unwritten rate.Sometimes

	flushing sync.Mutex
	mu       sync.Mutex
	closed   bool
	// dirty holds the slots to write, with their encoders.
	dirty map[slot]encoder
	timer *time.Timer
	due   time.Time
	// configObjects are the ConfigMaps and Secrets as last saved.
	configObjects map[slot]object
	// policyObjects are those of package networkpolicy as last saved.
	policyObjects map[string][]byte
	// persisters holds the persister of each kind's informer.
	persisters map[*kind]*persister
}

// Open opens the store in dir, which is created if it does not exist. A damaged file is renamed and
// replaced. Secrets are encrypted with a key derived from key, the node's private key.
func Open(dir string, key crypto.Signer, log *slog.Logger) (*Store, error) {
	seal, err := newSealer(key)
	if err != nil {
		return nil, err
	}
	s := &Store{log: log, recovered: make(chan struct{}, 1), dirty: map[slot]encoder{}, persisters: map[*kind]*persister{}}
	s.configObjects, s.policyObjects = map[slot]object{}, map[string][]byte{}
	s.refused, s.unwritten, s.unauthorized = rate.Sometimes{Interval: logInterval}, rate.Sometimes{Interval: logInterval}, rate.Sometimes{Interval: time.Hour}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.server = serverMonitor{log: log, ctx: s.ctx, ping: s.ping, onRecovery: s.signalRecovery}
	s.timer = time.AfterFunc(time.Hour, s.flushDue)
	s.timer.Stop()
	s.file = &file{path: filepath.Join(dir, fileName), seal: seal, onReplaced: s.rewriteAll}
	if err := s.file.open(); err != nil {
		s.cancel()
		return nil, err
	}
	return s, nil
}

// Close writes pending changes and closes the store. The informers must have stopped.
func (s *Store) Close() error {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.timer.Stop()
	s.cancel()
	s.wg.Wait()
	s.server.wg.Wait()
	return errors.Join(s.flush(), s.file.close())
}

// ServerRecovered returns a channel that receives a value when the server answers again after an
// outage.
func (s *Store) ServerRecovered() <-chan struct{} { return s.recovered }

// ServerDown reports whether the server does not answer.
func (s *Store) ServerDown() bool { return s.server.isDown() }

// Complete reports whether the disk has all objects that the informers need, so that the node could
// restore its pods and services.
func (s *Store) Complete() bool {
	for _, k := range kinds {
		if !s.hasAll(k) {
			return false
		}
	}
	return true
}

func (s *Store) signalRecovery() {
	chans.Notify(s.recovered)
}

// ping reads this node's own Node object, which every node is allowed to do.
func (s *Store) ping(ctx context.Context) error {
	_, err := s.client.CoreV1().Nodes().Get(ctx, s.node, getOptions)
	return err
}

// rewriteAll writes all known objects to a new, empty file.
func (s *Store) rewriteAll(why error) {
	s.log.Error("the node's offline store was damaged; it was renamed, and a new one is written", "file", s.file.path+".damaged", "err", why)
	s.mu.Lock()
	again := slices.Collect(maps.Values(s.persisters))
	for at, o := range s.configObjects {
		s.mark(at, o.Marshal, promptly)
	}
	for key, value := range s.policyObjects {
		s.markPolicyObject(key, value, promptly)
	}
	s.mu.Unlock()
	if node := s.node; node != "" {
		s.put(nodeSlot, promptly, func() ([]byte, error) { return []byte(node), nil })
	}
	for _, f := range again {
		f.saveAll()
	}
}

// nodeSlot holds the name of the node that the file belongs to.
var nodeSlot = slot{bucketMeta, "node"}

// adopt assigns the file to this node, and clears it if it belonged to another one.
func (s *Store) adopt(node string) error {
	name, ok, err := s.file.get(nodeSlot)
	if err != nil {
		return err
	}
	if ok && string(name) != node {
		s.log.Info("discarding the offline store of another node", "was", string(name), "node", node)
		if err := s.file.clear(); err != nil {
			return err
		}
	}
	return s.file.write([]change{{nodeSlot, []byte(node)}})
}

// completeSlot returns the slot that exists if all objects of a kind are saved.
func completeSlot(k *kind) slot { return slot{bucketMeta, "complete/" + string(k.bucket)} }

// hasAll reports whether the disk has all objects of a kind, which may be none.
func (s *Store) hasAll(k *kind) bool {
	_, ok, err := s.file.get(completeSlot(k))
	return ok && err == nil
}

// load reads all objects of a kind. If one cannot be read it returns none, because the kubelet
// would remove a pod that is missing from a list.
func (s *Store) load(k *kind) ([]object, bool) {
	if !s.hasAll(k) {
		return nil, false
	}
	var out []object
	err := s.file.each(k.bucket, func(key string, value []byte) error {
		o := k.object()
		if err := o.Unmarshal(value); err != nil {
			return fmt.Errorf("%s/%s: %w: %w", k.bucket, key, errDamaged, err)
		}
		out = append(out, o)
		return nil
	})
	return out, err == nil
}
