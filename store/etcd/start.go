package etcd

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"

	"skiff/internal/chans"
	"skiff/internal/files/atomicfile"
	"skiff/store"
	"skiff/store/fsm"
)

const identityName = "etcd.json"

// revisionAdvance is how far the revision moves when the state goes back in time. Clients may have
// seen later revisions, which must not be reused.
const revisionAdvance = 1_000_000_000

// identity is what a server keeps on its own disk.
type identity struct {
	Cluster string `json:"cluster"`
	// Founding and Joining are set until etcd lists the server, so that an interrupted start is repeated.
	Founding bool `json:"founding,omitempty"`
	Joining  bool `json:"joining,omitempty"`
	// Servers are the servers that it has last seen.
	Servers []store.Server `json:"servers,omitempty"`
}

func readIdentity(dir string) (id identity, err error) {
	text, err := os.ReadFile(filepath.Join(dir, identityName))
	if err == nil {
		err = json.Unmarshal(text, &id)
	}
	return id, err
}

func (id identity) write(dir string) error {
	text, err := json.Marshal(id)
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return err
	}
	return atomicfile.WriteSync(filepath.Join(dir, identityName), append(text, '\n'), 0o600)
}

// Owns reports whether dir is the Config.Dir of a server that has used etcd.
func Owns(dir string) bool {
	id, err := readIdentity(dir)
	return err == nil && !id.Founding && !id.Joining
}

// ServersIn returns the names and addresses of the servers that the one with this Config.Dir has last seen.
func ServersIn(dir string) ([]store.Server, error) {
	id, err := readIdentity(dir)
	return id.Servers, err
}

// start loads the replica and begins the session. It repeats that while etcd does not answer.
func (s *Store) start(ctx context.Context) (err error) {
	if s.id, err = readIdentity(s.cfg.Dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", identityName, err)
	}
	_, noSeed := os.Stat(s.cfg.Seed)
	switch founds := noSeed == nil || s.cfg.Cluster == ""; {
	case Owns(s.cfg.Dir), founds && s.id.Founding:
	case founds:
		s.id = identity{Cluster: rand.Text(), Founding: true}
	default:
		s.id = identity{Cluster: s.cfg.Cluster, Joining: true}
	}
	if err := s.id.write(s.cfg.Dir); err != nil {
		return err
	}
	for {
		err := s.register(ctx)
		if _, fromEtcd := status.FromError(err); !fromEtcd || !isTransient(err) {
			return err
		}
		if ctx.Err() == nil {
			s.cfg.Logger.Warn("cannot reach etcd, retrying", "endpoints", s.cfg.Endpoints, "err", err)
		}
		if !chans.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// register makes sure that etcd has the cluster, and lists this server as a running one.
func (s *Store) register(ctx context.Context) error {
	if s.id.Founding {
		if err := s.found(ctx); err != nil {
			return err
		}
	}
	if err := s.load(ctx); err != nil {
		return err
	}
	if s.id.Founding || s.id.Joining {
		// A server that had this name before loses its place in the order.
		for _, op := range []*pb.RequestOp{s.keys.delete(serversKey + s.cfg.Name), s.keys.put(serversKey+s.cfg.Name, []byte(s.cfg.Address()))} {
			if _, err := s.txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{op}}); err != nil {
				return err
			}
		}
		if err := atomicfile.Remove(s.cfg.Seed); err != nil {
			return err
		}
		s.id.Founding, s.id.Joining = false, false
		if err := s.id.write(s.cfg.Dir); err != nil {
			return err
		}
	}
	return s.announce(ctx)
}

// found creates the cluster, unless etcd has one. The head is written last: without it, whatever
// else is there is left from an interrupted attempt.
func (s *Store) found(ctx context.Context) error {
	noHead := s.keys.modified(headKey, pb.Compare_EQUAL, 0)
	wipe := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: s.keys.of(itemsKey), RangeEnd: s.keys.end()}}}
	r, err := s.txn(ctx, &pb.TxnRequest{Compare: noHead, Success: []*pb.RequestOp{wipe, s.keys.put(founderKey, []byte(s.session))}})
	if err != nil || !r.Succeeded {
		return err
	}
	// Of two servers that get here at the same time, the later one wins.
	stillMine := append(noHead, s.keys.modified(founderKey, pb.Compare_EQUAL, r.Header.Revision)...)
	write := func(ops []*pb.RequestOp) error {
		_, err := s.txn(ctx, &pb.TxnRequest{Compare: stillMine, Success: nest(ops)})
		return err
	}
	revision, err := s.copySeed(write)
	if err != nil {
		return err
	}
	return write([]*pb.RequestOp{s.keys.put(headKey, head{Format: format, Cluster: s.id.Cluster, Revision: revision}.encode())})
}

// copySeed writes the items of the seed, and returns the revision with which the cluster begins.
func (s *Store) copySeed(write func([]*pb.RequestOp) error) (int64, error) {
	f, err := os.Open(s.cfg.Seed)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	defer f.Close()
	var ops []*pb.RequestOp
	size := 0
	summary, err := fsm.ScanState(f, func(item store.Item) error {
		n := opSize(item.Key, item.Value)
		if len(ops) == maxOps || size+n > batchBytes {
			if err := write(ops); err != nil {
				return err
			}
			ops, size = nil, 0
		}
		ops, size = append(ops, s.keys.put(itemsKey+item.Key, encodeItem(item.Revision, item.Value))), size+n
		return nil
	})
	if err == nil {
		err = write(ops)
	}
	if err != nil {
		return 0, fmt.Errorf("copy the state of the backup: %w", err)
	}
	return summary.Revision + revisionAdvance, nil
}
