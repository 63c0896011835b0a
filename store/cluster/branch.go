package cluster

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"skiff/internal/files/atomicfile"
	"skiff/store"
)

// ledgerName is the file with a server's ledger. A cluster that was never recovered or restored, and has
// not met one that was, does not have it.
const ledgerName = "branches.json"

// These limit the lists of a ledger, which other servers extend.
const (
	maxRivals = 16
	maxFormer = 64
	maxForks  = 64
)

// branch describes a cluster identity. Each recovery or restore forks a new one, while the servers of
// the old one may still run. Of the branches that meet, only the one with the highest rank takes writes.
// What determines the rank changes in one direction only, so servers that compare notes come to agree.
type branch struct {
	// ID is the cluster's identity, see Store.Cluster.
	ID string `json:"id"`
	// Disowned is set if the branch has no claim to replace another: it was recovered from the disk of a
	// removed server, or it is a copy of a cluster that was running.
	Disowned bool `json:"disowned,omitempty"`
	// Generation is above that of all branches that were known at the fork.
	Generation int64 `json:"generation"`
	// Size is the largest number of servers that the branch is known to have had.
	Size int `json:"size"`
	// Revision is the parent's revision at the fork.
	Revision int64 `json:"revision,omitempty"`
	// Forks lead to this branch, the latest first.
	Forks []fork `json:"forks,omitempty"`
	// Servers are the addresses of its servers that serve the API, host:port.
	Servers []string `json:"servers,omitempty"`
}

// fork records how a branch began.
type fork struct {
	Branch string `json:"branch"`
	Parent string `json:"parent"`
	// Founder is the server that was recovered, "" if an administrator chose the state itself: a backup,
	// or one of two halves. Departures is how often its name had left the cluster before.
	Founder    string `json:"founder,omitempty"`
	Departures int    `json:"departures,omitempty"`
}

// compareRank returns a positive number if a supersedes b. No two branches have the same rank.
func compareRank(a, b branch) int {
	if a.Disowned != b.Disowned {
		if a.Disowned {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Size, b.Size), cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.ID, b.ID))
}

// merge adds what another description of the same branch says about its rank.
func (b *branch) merge(other branch) {
	b.Disowned = b.Disowned || other.Disowned
	b.Generation, b.Size, b.Revision = max(b.Generation, other.Generation), max(b.Size, other.Size), max(b.Revision, other.Revision)
	if len(b.Forks) == 0 {
		b.Forks = head(other.Forks, maxForks)
	}
}

// shortID returns the name of a branch in messages.
func shortID(id string) string { return id[:min(len(id), 8)] }

func head[T any](list []T, n int) []T { return slices.Clone(list[:min(len(list), n)]) }

// peer is a server of another branch. The ID is "" if it never belonged to this one's history.
type peer struct {
	ID      string `json:"id,omitempty"`
	Address string `json:"address"`
}

// ledger is what a server knows of its branch and of others. It is not in the replicated state, because a
// server without a majority has to keep it too. Servers exchange it with their status.
type ledger struct {
	Own branch `json:"own"`
	// Rivals are branches that took writes and had the higher rank when they were met. Hearsay does not
	// count: a branch that no longer exists must not stop one that does.
	Rivals []branch `json:"rivals,omitempty"`
	// Former are the places where other branches may run.
	Former []peer `json:"former,omitempty"`
	// Restored is set until the first start from a backup has looked for the former servers, and InPlace if
	// that backup replaces one of them.
	Restored bool `json:"restored,omitempty"`
	InPlace  bool `json:"inPlace,omitempty"`
}

func (l *ledger) clone() *ledger {
	c := *l
	c.Rivals, c.Former = slices.Clone(l.Rivals), slices.Clone(l.Former)
	return &c
}

// winner returns the branch that supersedes this one, nil if there is none.
func (l *ledger) winner() *branch {
	if len(l.Rivals) == 0 {
		return nil
	}
	if best := slices.MaxFunc(l.Rivals, compareRank); compareRank(best, l.Own) > 0 {
		return &best
	}
	return nil
}

// superseded returns the error of writes, nil if they are allowed.
func (l *ledger) superseded() *store.SupersededError {
	w := l.winner()
	if w == nil {
		return nil
	}
	return &store.SupersededError{By: shortID(w.ID), Servers: w.Servers}
}

// rival returns the entry of a branch, nil if there is none.
func (l *ledger) rival(id string) *branch {
	if i := slices.IndexFunc(l.Rivals, func(b branch) bool { return b.ID == id }); i >= 0 {
		return &l.Rivals[i]
	}
	return nil
}

// addRival records a branch if it supersedes this one, or updates its rank.
func (l *ledger) addRival(b branch) {
	if known := l.rival(b.ID); known != nil {
		known.merge(b)
	} else if compareRank(b, l.Own) > 0 {
		b.Forks, b.Servers = head(b.Forks, maxForks), head(b.Servers, maxFormer)
		l.Rivals = append(l.Rivals, b)
		slices.SortFunc(l.Rivals, func(a, b branch) int { return compareRank(b, a) })
		l.Rivals = head(l.Rivals, maxRivals)
	}
}

// addFormer records places where other branches may run.
func (l *ledger) addFormer(peers ...peer) {
	for _, p := range peers {
		known := func(had peer) bool { return had.Address == p.Address && (had.ID == p.ID || p.ID == "") }
		if len(l.Former) < maxFormer && !slices.ContainsFunc(l.Former, known) {
			l.Former = append(l.Former, p)
		}
	}
}

// merge adds the ledger of another server of the same branch.
func (l *ledger) merge(other *ledger) {
	l.Own.merge(other.Own)
	for _, b := range other.Rivals {
		l.addRival(b)
	}
	l.addFormer(other.Former...)
}

// outrank makes this ledger's branch a later generation than all in another ledger, whose places it takes over.
func (l *ledger) outrank(other *ledger) {
	for _, b := range append([]branch{other.Own}, other.Rivals...) {
		l.Own.Generation = max(l.Own.Generation, b.Generation+1)
	}
	l.addFormer(other.Former...)
}

// successor returns the ledger of a branch that forks from this one, at a revision and with these servers.
// It lacks the ID, which the first start adds.
func (l *ledger) successor(revision int64, servers []peer) *ledger {
	next := &ledger{Own: branch{Size: 1, Revision: revision, Forks: head(append([]fork{{Parent: l.Own.ID}}, l.Own.Forks...), maxForks)}}
	next.addFormer(servers...)
	next.outrank(l)
	return next
}

// newLedger returns the ledger of a server that has none yet. An earlier version may have recovered or restored its
// cluster, which shows in the revision.
func newLedger(cluster string, revision int64) *ledger {
	return &ledger{Own: branch{ID: cluster, Generation: revision / seedAdvance}}
}

// readLedger returns the ledger of the store in dir, nil if there is none.
func readLedger(dir string) (l *ledger, err error) {
	if err := atomicfile.ReadJSON(filepath.Join(dir, ledgerName), &l); err != nil {
		return nil, fmt.Errorf("%w: if the file is damaged, run `skiff rejoin server` if the cluster has other servers, or else `skiff backup restore`", err)
	}
	return l, nil
}

func (l *ledger) write(dir string) error {
	return atomicfile.WriteJSON(filepath.Join(dir, ledgerName), l)
}

// SupersededIn returns why the server with the store in dir takes no writes, whether it runs or not. It is nil if
// the server does, or if its files cannot be read.
func SupersededIn(dir string) *store.SupersededError {
	l, _ := readLedger(dir)
	if _, err := os.Stat(SeedFile(dir)); l == nil || err == nil { // with a seed, the next start forks
		return nil
	}
	return l.superseded()
}
