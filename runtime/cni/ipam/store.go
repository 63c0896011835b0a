// Package ipam allocates addresses from a node's ranges and records their owners in files. The
// plugin's processes, which are short-lived, share these files.
//
// Each allocated address is a file that is named after it and contains its owner. The complete file
// is created atomically, with link(2), so that an address is either free or owned even if a process
// is killed. GC releases addresses whose container was never created. The directory is locked, and
// the kernel releases the lock when the process exits.
//
//	s, err := ipam.Open(dir)
//	defer s.Close()
//	addrs, err := s.Allocate(ipam.Owner{ContainerID: id, IfName: "eth0"}, ranges, memory)
package ipam

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// ErrFull means that a range has no free address.
var ErrFull = errors.New("no free address")

// Owner identifies a CNI attachment.
type Owner struct {
	ContainerID string
	IfName      string
}

func (o Owner) encode() string { return o.ContainerID + "\n" + o.IfName + "\n" }

func decode(s string) (Owner, bool) {
	id, rest, ok := strings.Cut(s, "\n")
	ifName, tail, ok2 := strings.Cut(rest, "\n")
	return Owner{id, ifName}, ok && ok2 && tail == "" && id != ""
}

// Range is a subnet from which addresses are allocated, except for the gateway's, the network's and
// the broadcast address.
type Range struct {
	Subnet  netip.Prefix
	Gateway netip.Addr
}

// Store is an open, locked directory.
type Store struct {
	dir  string
	lock *os.File
}

// Open opens the store in dir, which it creates if necessary. It blocks while another process has
// the store open.
func Open(dir string) (*Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open address store: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(dir, ".lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open address store: %w", err)
	}
	for {
		if err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != syscall.EINTR {
			break
		}
	}
	if err != nil {
		lock.Close()
		return nil, fmt.Errorf("lock address store %s: %w", dir, err)
	}
	return &Store{dir: dir, lock: lock}, nil
}

// Close unlocks the store.
func (s *Store) Close() error { return s.lock.Close() }

// Allocate returns one address of each range for the owner. An owner that already has an address
// gets the same one, and a pod gets its last one if that is free. If a range is full, nothing is
// allocated.
func (s *Store) Allocate(o Owner, ranges []Range, m History) ([]netip.Addr, error) {
	taken, err := s.All()
	if err != nil {
		return nil, err
	}
	notes := m.entries()
	out := make([]netip.Addr, 0, len(ranges))
	for i, r := range ranges {
		a, err := s.allocate(o, search{Range: r, taken: taken, history: notes, pod: m.Pod}, i)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("allocate an address from %s: %w", r.Subnet, err), s.Release(o))
		}
		out = append(out, a)
	}
	// The pod does not need the record, so errors are ignored.
	_ = m.record(out)
	return out, nil
}

func (s *Store) allocate(o Owner, in search, index int) (netip.Addr, error) {
	for a, owner := range in.taken {
		if owner == o && in.Subnet.Contains(a) {
			return a, nil
		}
	}
	a, turned, ok := in.choose(s.lastGiven(index))
	if !ok {
		return netip.Addr{}, ErrFull
	}
	if err := s.claim(a, o); err != nil {
		return netip.Addr{}, err
	}
	if turned {
		// Addresses are reused as late as possible, but this is not essential, so errors are
		// ignored.
		_ = os.WriteFile(s.hint(index), []byte(a.String()), 0o600)
	}
	return a, nil
}

// claim assigns the address to the owner. It returns fs.ErrExist if the address is taken.
func (s *Store) claim(a netip.Addr, o Owner) error {
	tmp, err := os.CreateTemp(s.dir, ".claim-")
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name())
	_, err = tmp.WriteString(o.encode())
	if err := errors.Join(err, tmp.Close()); err != nil {
		return err
	}
	return os.Link(tmp.Name(), filepath.Join(s.dir, a.String()))
}

// Release releases the owner's addresses. It is not an error if there are none.
func (s *Store) Release(o Owner) error {
	return s.releaseWhere(func(owner Owner) bool { return owner == o })
}

// GC releases the addresses of all owners except the valid ones, and removes temporary files of
// killed processes.
func (s *Store) GC(valid []Owner) error {
	junk, err := filepath.Glob(filepath.Join(s.dir, ".claim-*"))
	if err != nil {
		return err
	}
	for _, f := range junk {
		if err := os.Remove(f); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return s.releaseWhere(func(owner Owner) bool { return !slices.Contains(valid, owner) })
}

func (s *Store) releaseWhere(which func(Owner) bool) error {
	taken, err := s.All()
	if err != nil {
		return err
	}
	var errs []error
	for a, o := range taken {
		if !which(o) {
			continue
		}
		if err := os.Remove(filepath.Join(s.dir, a.String())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// AddressesOf returns an owner's addresses in ascending order.
func (s *Store) AddressesOf(o Owner) ([]netip.Addr, error) {
	taken, err := s.All()
	if err != nil {
		return nil, err
	}
	var out []netip.Addr
	for a, owner := range taken {
		if owner == o {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out, nil
}

// All returns all allocated addresses with their owners. A damaged file has the zero Owner, so that
// GC releases its address.
func (s *Store) All() (map[netip.Addr]Owner, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, fmt.Errorf("read address store: %w", err)
	}
	out := make(map[netip.Addr]Owner, len(entries))
	for _, e := range entries {
		a, err := netip.ParseAddr(e.Name())
		if err != nil {
			continue
		}
		data, err := os.ReadFile(filepath.Join(s.dir, e.Name()))
		if err != nil {
			return nil, fmt.Errorf("read address store: %w", err)
		}
		owner, ok := decode(string(data))
		if !ok {
			owner = Owner{}
		}
		out[a] = owner
	}
	return out, nil
}

func (s *Store) hint(index int) string {
	return filepath.Join(s.dir, fmt.Sprintf(".last-%d", index))
}

func (s *Store) lastGiven(index int) netip.Addr {
	data, err := os.ReadFile(s.hint(index))
	if err != nil {
		return netip.Addr{}
	}
	a, _ := netip.ParseAddr(string(data))
	return a
}

// CountFree returns the number of free addresses in a range, at most 1<<30.
func (s *Store) CountFree(r Range) (int, error) {
	taken, err := s.All()
	if err != nil {
		return 0, err
	}
	hostBits := r.Subnet.Addr().BitLen() - r.Subnet.Bits()
	hostBits = min(hostBits, 30)
	free := 1<<hostBits - 2 // without the network's address and the gateway
	if r.Subnet.Addr().Is4() {
		free-- // broadcast
	}
	for a := range taken {
		if r.Subnet.Contains(a) {
			free--
		}
	}
	return free, nil
}
