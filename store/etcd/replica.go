package etcd

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skiff/store"
	"skiff/store/mvcc"
)

// format is the version of the keys and values in etcd.
const format = 1

// head is the value of headKey.
type head struct {
	Format   int    `json:"format"`
	Cluster  string `json:"cluster"`
	Revision int64  `json:"revision"`
	// Leader is the session of the server that leads, and Term counts the changes of that.
	Leader string `json:"leader,omitempty"`
	Term   int64  `json:"term,omitempty"`
	// Writer is the session that has written this head, and Batch its number for that write.
	Writer string `json:"writer,omitempty"`
	Batch  int64  `json:"batch,omitempty"`
}

func (h head) encode() []byte {
	text, _ := json.Marshal(h) // strings and numbers
	return text
}

const revisionSize = 8

func encodeItem(revision int64, value []byte) []byte {
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, revisionSize+len(value)), uint64(revision)), value...)
}

func decodeItem(key string, value []byte) (store.Item, error) {
	if len(value) < revisionSize {
		return store.Item{}, fmt.Errorf("%w: the value of %s is damaged", errDiverged, key)
	}
	return store.Item{Key: key, Value: value[revisionSize:], Revision: int64(binary.BigEndian.Uint64(value))}, nil
}

// errDiverged means that the replica cannot be brought up to date by a watch, and must be loaded again.
var errDiverged = errors.New("the replica no longer matches etcd")

// replica is what a server knows of the keys in etcd, except for the items.
type replica struct {
	head head
	// headAt is the etcd revision of the head, and position that of the last change that was seen.
	headAt, position int64
	// committed is the number of this server's last batch that was seen.
	committed int64
	servers   map[string]registration
	// alive has the sessions of the running servers by name.
	alive map[string]string
	// waiting are the servers that have lost a race for the head and not written since, in that order.
	waiting []waiter
	purged  int64
}

type registration struct {
	address string
	// since is the etcd revision at which the server has joined.
	since int64
}

type waiter struct {
	session string
	since   int64
}

// set records the value of a key that is not an item.
func (r *replica) set(key string, kv *mvccpb.KeyValue) error {
	if name, ok := strings.CutPrefix(key, serversKey); ok {
		r.servers[name] = registration{string(kv.Value), kv.CreateRevision}
	} else if name, ok := strings.CutPrefix(key, aliveKey); ok {
		r.alive[name] = string(kv.Value)
	}
	switch key {
	case headKey:
		var h head
		if err := json.Unmarshal(kv.Value, &h); err != nil {
			return fmt.Errorf("%w: its head is damaged: %w", errDiverged, err)
		}
		r.head, r.headAt = h, kv.ModRevision
		r.waiting = slices.DeleteFunc(r.waiting, func(w waiter) bool { return w.session == h.Writer })
	case waitingKey:
		if session := string(kv.Value); !slices.ContainsFunc(r.waiting, func(w waiter) bool { return w.session == session }) {
			r.waiting = append(r.waiting, waiter{session, kv.ModRevision})
		}
	case purgedKey:
		r.purged, _ = strconv.ParseInt(string(kv.Value), 10, 64) // at worst, a purge is repeated
	}
	return nil
}

// unset records the deletion of a key that is not an item.
func (r *replica) unset(key string) error {
	if name, ok := strings.CutPrefix(key, serversKey); ok {
		delete(r.servers, name)
	} else if name, ok := strings.CutPrefix(key, aliveKey); ok {
		delete(r.alive, name)
	} else if key == headKey {
		return fmt.Errorf("%w: the cluster was deleted", errDiverged)
	}
	return nil
}

// pageSize is the largest number of keys in one response while the replica is loaded.
const pageSize = 500

// fetch reads all keys at one revision of etcd.
func (s *Store) fetch(ctx context.Context) (replica, *mvcc.Table, error) {
	r, table := replica{servers: map[string]registration{}, alive: map[string]string{}}, mvcc.NewTable()
	request := &pb.RangeRequest{Key: s.keys.of(""), RangeEnd: s.keys.end(), Limit: pageSize}
	for {
		page, err := s.fetchPage(ctx, request)
		if err != nil {
			return r, nil, err
		}
		if request.Revision == 0 {
			request.Revision, r.position = page.Header.Revision, page.Header.Revision
		}
		for _, kv := range page.Kvs {
			key := string(kv.Key[len(s.keys):])
			if key, ok := strings.CutPrefix(key, itemsKey); ok {
				item, err := decodeItem(key, kv.Value)
				if err != nil {
					return r, nil, err
				}
				table.Put(item)
			} else if err := r.set(key, kv); err != nil {
				return r, nil, err
			}
		}
		if !page.More {
			r.waiting = nil
			return r, table, nil
		}
		request.Key = append(page.Kvs[len(page.Kvs)-1].Key, 0)
	}
}

// fetchPage reads the next keys, and adapts the request's limit. etcd cannot limit the bytes, and a page
// of large objects, such as definitions of custom resources, may never arrive in time.
func (s *Store) fetchPage(ctx context.Context, request *pb.RangeRequest) (*pb.RangeResponse, error) {
	return retry(ctx, func(ctx context.Context) (*pb.RangeResponse, error) {
		page, err := s.kv.Range(ctx, request)
		switch {
		case status.Code(err) == codes.DeadlineExceeded:
			request.Limit = max(request.Limit/16, 1)
		case err == nil:
			size := 1
			for _, kv := range page.Kvs {
				size += len(kv.Value)
			}
			request.Limit = min(max(request.Limit*batchBytes/int64(size), 1), 2*request.Limit, pageSize)
		}
		return page, err
	})
}

// load replaces the replica with the contents of etcd. All watchers must list again.
func (s *Store) load(ctx context.Context) error {
	for {
		r, table, err := s.fetch(ctx)
		if err == nil {
			err = s.checkHead(r.head)
		}
		if err != nil {
			return err
		}
		if had := s.state.Revision(); r.head.Revision < had {
			s.cfg.Logger.Warn("etcd has gone back to an earlier state, later changes are lost", "revision", r.head.Revision, "had", had)
			r.head.Revision = had + revisionAdvance
			request := &pb.TxnRequest{Compare: s.keys.modified(headKey, pb.Compare_EQUAL, r.headAt), Success: []*pb.RequestOp{s.keys.put(headKey, r.head.encode())}}
			if _, err := s.txn(ctx, request); err != nil {
				return err
			}
			continue
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.state.Reset(table, r.head.Revision)
		s.replica = r
		s.loads++
		s.signal()
		return nil
	}
}

func (s *Store) checkHead(h head) error {
	switch {
	case h.Cluster == "":
		return errors.New("this etcd does not have the cluster: check the endpoints, or restore a backup with `skiff backup restore`")
	case h.Cluster != s.id.Cluster && s.id.Founding:
		return fmt.Errorf("this etcd already has a cluster: join it with --server and --token (`skiff rejoin server` if this box has been in a cluster), or choose an etcd without keys below %s", s.keys)
	case h.Cluster != s.id.Cluster:
		return errors.New("this etcd has a different cluster than the one that this server belongs to: check the endpoints, or join that cluster with `skiff rejoin server`")
	case h.Format > format:
		return fmt.Errorf("the data has format %d, this skiff supports up to %d: use the newer version that wrote it", h.Format, format)
	}
	return nil
}
