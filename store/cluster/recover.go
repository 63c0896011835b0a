package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"skiff/store"
	"skiff/store/rpc"
)

// Recovered describes the cluster after Recover.
type Recovered struct {
	// Revision is the revision of this server's last change.
	Revision int64
	// LastWritten is when the leader at that time wrote the last entry of its log; zero if unknown.
	LastWritten time.Time
	// RemovedServers are the servers that no longer belong to the cluster.
	RemovedServers []string
}

// Recover makes the next Open in dir continue as a cluster of this server alone, after the others
// were permanently lost. Changes that this server had not received are lost as well. Recover
// changes nothing and returns an error if another server knows a leader, if this server and the
// others that answer are a majority, if another half of the cluster has gone on without this
// server, or if it does not understand an answer. insteadOf overrules the last two: it has names of
// halves (store.SupersededError.By), and addresses whose answers do not count. Recover closes the
// network.
func Recover(ctx context.Context, dir string, network rpc.Network, log *slog.Logger, insteadOf ...string) (_ Recovered, err error) {
	files, err := OpenFiles(dir)
	if err != nil {
		return Recovered{}, errors.Join(err, network.Close())
	}
	defer func() { err = errors.Join(err, files.Close()) }()
	n := rpc.New(network, files.Cluster, nil, nil, log)
	defer n.Close()
	conf, err := files.Servers()
	if err != nil {
		return Recovered{}, err
	}
	state, err := files.State(false)
	if err != nil {
		return Recovered{}, err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	r := Recovered{Revision: state.State.Revision(), LastWritten: state.LastWritten}
	for _, server := range conf.Servers {
		if string(server.ID) != files.Node {
			r.RemovedServers = append(r.RemovedServers, string(server.ID))
		}
	}
	v := survey{self: files.Node, servers: conf.Servers, insteadOf: insteadOf}
	if v.ledger, err = files.ledger(r.Revision); err != nil {
		return Recovered{}, err
	}
	v.ledger.Own.Size = max(v.ledger.Own.Size, len(conf.Servers))
	v.ask(ctx, n)
	if err := errors.Join(ctx.Err(), v.check()); err != nil {
		return Recovered{}, err
	}
	next := v.ledger.successor(r.Revision, peersOf(conf.Servers))
	if v.ledger.winner() == nil { // otherwise the administrator has chosen this half
		next.Own.Forks[0].Founder, next.Own.Forks[0].Departures = files.Node, departuresIn(state.State, files.Node)
	}
	return r, Seed(dir, func(w io.Writer) error {
		_, err := writeSeed(w, next, state.State, files.Cluster)
		return err
	})
}

// survey finds out what has become of the servers that a stopped one knows.
type survey struct {
	self      string
	servers   []raft.Server
	insteadOf []string
	ledger    *ledger
	// statuses are the answers of this cluster's servers, and unclear those that were not understood, by address.
	statuses map[string]status
	unclear  map[string]error
}

// ask asks all servers and former servers.
func (v *survey) ask(ctx context.Context, n *rpc.Transport) {
	v.statuses, v.unclear = map[string]status{}, map[string]error{}
	var own string
	var addresses []string
	for _, p := range slices.Concat(peersOf(v.servers), v.ledger.Former) {
		if p.ID == v.self && own == "" {
			own = p.Address
		}
		addresses = append(addresses, p.Address)
	}
	slices.Sort(addresses)
	addresses = slices.DeleteFunc(slices.Compact(addresses), func(a string) bool { return a == own })
	greeting := introduction{Branch: v.ledger.Own}
	var mu sync.Mutex
	each(addresses, func(address string) {
		ctx, cancel := context.WithTimeout(ctx, meetTimeout)
		defer cancel()
		st, err := queryStatus(ctx, n, address, statusRequest{ID: v.self})
		foreign, in := errors.Is(err, rpc.ErrClusterMismatch), introduction{}
		if foreign {
			in, err = introduce(ctx, n, address, greeting)
		}
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err == nil && foreign:
			in.Active = true // a half that has lost its majority still has the later state
			v.ledger.learn(in)
		case err == nil:
			v.statuses[address] = st
			if st.Ledger != nil {
				v.ledger.merge(st.Ledger)
			}
		case foreign || !isSilence(err):
			v.unclear[address] = err
		}
	})
}

// isSilence reports whether err says that nothing accepted a connection. Whatever does may be a server that works.
func isSilence(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// check returns an error unless the server may continue alone.
func (v *survey) check() error {
	superseded := v.ledger.superseded()
	if superseded != nil && !slices.Contains(v.insteadOf, superseded.By) {
		return fmt.Errorf("%s, and a second recovery would split the cluster: %s", superseded.Cause(), superseded.Advice())
	}
	// What answers at the address of a server that was left behind earlier is no longer this cluster's concern.
	for _, server := range v.servers {
		err, address := v.unclear[string(server.Address)], string(server.Address)
		switch {
		case err == nil || slices.Contains(v.insteadOf, address):
		case errors.Is(err, rpc.ErrClusterMismatch): // an earlier version, which does not introduce itself
			return fmt.Errorf("server %s at %s was recovered or restored without this one: %s; or stop it to continue with this server's state", server.ID, address, store.RejoinAdvice(address))
		default:
			return fmt.Errorf("cannot tell whether server %s is lost, because something answers at %s (%w): try again if it is starting, or stop it; if that is not a server of this cluster, add --instead-of %s", server.ID, address, err, address)
		}
	}
	if superseded != nil {
		return nil // the servers of this half take no writes, however many they are
	}
	return v.checkLost()
}

// checkLost returns an error if the cluster works, or would with this server.
func (v *survey) checkLost() error {
	voters, there := 0, map[string]bool{} // by name, because two servers may be recorded with one address
	for _, server := range v.servers {
		st, answers := v.statuses[string(server.Address)]
		switch {
		case st.Leader == "" || st.Leader == v.self:
		case st.Member:
			return fmt.Errorf("server %s at %s answers and follows %s: the cluster is not lost, start this server normally", server.ID, server.Address, st.Leader)
		default:
			return fmt.Errorf("server %s at %s answers, and its cluster has removed this server: %s", server.ID, server.Address, store.RejoinAdvice(st.Address))
		}
		if server.Suffrage == raft.Voter {
			voters++
			if string(server.ID) == v.self {
				there[v.self] = true
			} else if answers && st.Member {
				there[st.ID] = true
			}
		}
	}
	if len(there) > voters/2 && voters > 1 {
		return fmt.Errorf("%d of %d servers are reachable, which is a quorum: the cluster is not lost, start this server normally", len(there), voters)
	}
	return nil
}
