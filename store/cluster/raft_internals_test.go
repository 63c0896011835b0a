package cluster

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// The tests in this file verify the assumptions of raft_internals.go against the actual library.
// They do not use the store, which could hide a difference.

// raftServer is a raft server whose peer is the test.
type raftServer struct {
	*raft.Raft
	logs *failingLogs
	// peer sends requests to the server, and receives its requests.
	peer *raft.InmemTransport
}

// failingLogs fails to store entries while err is set.
type failingLogs struct {
	*raft.InmemStore
	err error
}

func (f *failingLogs) StoreLogs(logs []*raft.Log) error {
	if f.err != nil {
		return f.err
	}
	return f.InmemStore.StoreLogs(logs)
}

func testConfig() *raft.Config { return (&Store{log: slog.New(slog.DiscardHandler)}).raftConfig("a") }

// startRaft starts server a of a cluster, optionally with a second server, which is the test.
func startRaft(t *testing.T, conf *raft.Config, snapshots raft.SnapshotStore, others ...raft.Server) *raftServer {
	t.Helper()
	s := &raftServer{logs: &failingLogs{InmemStore: raft.NewInmemStore()}}
	servers := append([]raft.Server{{ID: "a", Address: "a:1"}}, others...)
	if err := s.logs.StoreLog(firstEntry(raft.Configuration{Servers: servers})); err != nil {
		t.Fatal(err)
	}
	_, own := raft.NewInmemTransport("a:1")
	_, s.peer = raft.NewInmemTransport("b:1")
	own.Connect("b:1", s.peer)
	s.peer.Connect("a:1", own)
	r, err := raft.NewRaft(conf, &raft.MockFSM{}, s.logs, raft.NewInmemStore(), snapshots, own)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	})
	s.Raft = r
	return s
}

// TestFirstEntry checks that raft.BootstrapCluster writes the same first entry as a new store.
func TestFirstEntry(t *testing.T) {
	servers := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a:1"}}}
	logs := raft.NewInmemStore()
	_, transport := raft.NewInmemTransport("a:1")
	if err := raft.BootstrapCluster(testConfig(), logs, logs, raft.NewInmemSnapshotStore(), transport, servers); err != nil {
		t.Fatal(err)
	}
	var got raft.Log
	if err := logs.GetLog(1, &got); err != nil {
		t.Fatal(err)
	}
	if want := firstEntry(servers); !reflect.DeepEqual(&got, want) {
		t.Errorf("BootstrapCluster writes %+v, a new store %+v", got, want)
	}
	if last, err := logs.LastIndex(); err != nil || last != 1 {
		t.Errorf("BootstrapCluster writes %d entries, %v", last, err)
	}
}

// closedSnapshots has snapshots that cannot be opened.
type closedSnapshots struct{ raft.SnapshotStore }

func (closedSnapshots) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	return nil, nil, errors.New("there is nothing to open")
}

// TestStateSnapshotIsNotOpened checks that raft.NewRaft lists the snapshots once, and continues
// after the newest one without opening it.
func TestStateSnapshotIsNotOpened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conf := testConfig()
		conf.NoSnapshotRestoreOnStart = true
		servers := raft.Configuration{Servers: []raft.Server{{ID: "b", Address: "b:1"}}}
		snaps := &stateSnapshots{
			SnapshotStore: closedSnapshots{raft.NewInmemSnapshotStore()},
			state:         raft.SnapshotMeta{Version: raft.SnapshotVersionMax, ID: "state", Index: 1, Term: 1, Configuration: servers, ConfigurationIndex: 1},
		}
		s := startRaft(t, conf, snaps)
		if got := s.AppliedIndex(); got != 1 {
			t.Errorf("raft begins behind entry %d, not behind the state's", got)
		}
		if got := s.GetConfiguration().Configuration(); !reflect.DeepEqual(got, servers) {
			t.Errorf("raft begins with %+v, not with the state's servers", got)
		}
		if all, err := snaps.List(); err != nil || len(all) != 0 {
			t.Errorf("the state is still listed, so raft did not ask at its start: %v, %v", all, err)
		}
	})
}

// TestHeartbeatsPassBy checks that raft's transport passes exactly the requests that isHeartbeat
// recognizes to the heartbeat handler, and all others to raft's main loop.
func TestHeartbeatsPassBy(t *testing.T) {
	from, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, time.Second, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	to, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, time.Second, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	heartbeats := 0
	to.SetHeartbeatHandler(func(rpc raft.RPC) {
		heartbeats++
		rpc.Respond(&raft.AppendEntriesResponse{}, nil)
	})
	go func() {
		for rpc := range to.Consumer() {
			rpc.Respond(&raft.AppendEntriesResponse{}, nil)
		}
	}()
	address := from.EncodePeer("a", from.LocalAddr())
	last := &raft.Log{Index: 7, Term: 1}
	for name, request := range map[string]*raft.AppendEntriesRequest{
		"heartbeat": heartbeatRequest(1, "a", address),
		"commit":    commitRequest(1, last, "a", address),
		"first":     {RPCHeader: raft.RPCHeader{Addr: address}, Term: 1, Leader: address, Entries: []*raft.Log{last}},
		"previous":  {RPCHeader: raft.RPCHeader{Addr: address}, Term: 1, Leader: address, PrevLogEntry: 7, PrevLogTerm: 1},
	} {
		before := heartbeats
		if err := from.AppendEntries("b", to.LocalAddr(), request, new(raft.AppendEntriesResponse)); err != nil {
			t.Fatal(err)
		}
		if got := heartbeats > before; got != isHeartbeat(request) {
			t.Errorf("%s: raft takes it for a heartbeat: %v, isHeartbeat: %v", name, got, !got)
		}
	}
}

// TestFollowerResponses checks that a follower's response shows why it has rejected entries, and
// that it applies the committed entries that a request without entries reports.
func TestFollowerResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startRaft(t, testConfig(), raft.NewInmemSnapshotStore(), raft.Server{ID: "b", Address: "b:1"})
		address := s.peer.EncodePeer("b", "b:1")
		ask := func(request *raft.AppendEntriesRequest) raft.AppendEntriesResponse {
			t.Helper()
			var response raft.AppendEntriesResponse
			if err := s.peer.AppendEntries("a", "a:1", request, &response); err != nil {
				t.Fatal(err)
			}
			return response
		}
		entry := &raft.Log{Index: 2, Term: 2, Type: raft.LogCommand, Data: []byte("x")}
		entries := commitRequest(2, &raft.Log{Index: 1, Term: 1}, "b", address)
		entries.Entries = []*raft.Log{entry}

		missing := commitRequest(2, entry, "b", address)
		if got := ask(missing); got.Success || storeFailed(missing, &got) {
			t.Errorf("an earlier entry is missing: %+v", got)
		}
		s.logs.err = errors.New("no space left")
		if got := ask(entries); !storeFailed(entries, &got) {
			t.Errorf("entries cannot be stored: %+v", got)
		}
		s.logs.err = nil
		if got := ask(entries); !got.Success {
			t.Errorf("entries can be stored again: %+v", got)
		}
		if got := s.CommitIndex(); got != 1 {
			t.Errorf("%d entries are committed, the leader knew of 1", got)
		}
		if got := ask(commitRequest(2, entry, "b", address)); !got.Success || s.CommitIndex() != 2 {
			t.Errorf("the last entry is committed: %+v, the follower knows of %d", got, s.CommitIndex())
		}
		former := commitRequest(1, entry, "b", address)
		if got := ask(former); got.Success || storeFailed(former, &got) {
			t.Errorf("a former leader: %+v", got)
		}
	})
}

// TestShorterTimeoutChecksLeader checks that a follower whose heartbeat timeout is reduced
// immediately checks whether it has heard from a leader.
func TestShorterTimeoutChecksLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startRaft(t, testConfig(), raft.NewInmemSnapshotStore())
		begin := time.Now()
		(&Store{raft: s.Raft, log: slog.New(slog.DiscardHandler)}).checkLeaderNow()
		for s.State() != raft.Leader {
			time.Sleep(time.Millisecond)
		}
		if took := time.Since(begin); took >= heartbeatTimeout {
			t.Errorf("a server that is alone leads after %v: it has waited for its timer", took)
		}
	})
}

// TestHeartbeatInterval checks that a leader sends heartbeats every 10 to 20 % of its heartbeat
// timeout.
func TestHeartbeatInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startRaft(t, testConfig(), raft.NewInmemSnapshotStore(), raft.Server{ID: "b", Address: "b:1", Suffrage: raft.Nonvoter})
		done := make(chan struct{})
		defer close(done)
		beats := make(chan time.Time, 1000)
		go func() {
			for {
				select {
				case <-done:
					return
				case rpc := <-s.peer.Consumer():
					if request, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && isHeartbeat(request) {
						beats <- time.Now()
					}
					rpc.Respond(&raft.AppendEntriesResponse{Term: 1, Success: true, LastLog: 100}, nil)
				}
			}
		}()
		for s.State() != raft.Leader {
			time.Sleep(time.Millisecond)
		}
		(&Store{raft: s.Raft, log: slog.New(slog.DiscardHandler)}).setHeartbeatInterval(true)
		time.Sleep(time.Second) // for the intervals of before
		for len(beats) > 0 {
			<-beats
		}
		last := <-beats
		for range 100 {
			beat := <-beats
			if apart := beat.Sub(last); apart < heartbeatTimeout/4 || apart > heartbeatTimeout/2 {
				t.Errorf("heartbeats are %v apart, want %v to %v", apart, heartbeatTimeout/4, heartbeatTimeout/2)
			}
			last = beat
		}
	})
}

// TestRoutineMessages checks that raft still logs the messages that the store recognizes.
func TestRoutineMessages(t *testing.T) {
	out, err := exec.Command("go", "list", "-f", "{{.Dir}}", "github.com/hashicorp/raft").Output()
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(out)), "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var source strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		source.Write(text)
	}
	for _, message := range append(routineMessages, messageAccept, messageFollowerDisk, messageLeaderDisk) {
		if !strings.Contains(source.String(), `"`+message) {
			t.Errorf("raft logs nothing that begins with %q", message)
		}
	}
}

// pipeToSelf is a raft.StreamLayer whose connections lead back to itself.
type pipeToSelf chan net.Conn

func (pipeToSelf) Addr() net.Addr { return &net.UnixAddr{Name: "self"} }
func (p pipeToSelf) Close() error { close(p); return nil }

func (p pipeToSelf) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p pipeToSelf) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	here, there := net.Pipe()
	p <- there
	return here, nil
}

// TestPipelineAfterFailure keeps sending when nobody reads the responses any more, as raft does.
func TestPipelineAfterFailure(t *testing.T) {
	for _, wrapped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var network transport = raft.NewNetworkTransport(make(pipeToSelf), 1, raftTimeout, io.Discard)
			if wrapped {
				network = checkIdentities(network)
			}
			defer network.Close()
			go func() {
				for n := 0; ; n++ {
					select {
					case request := <-network.Consumer():
						request.Respond(&raft.AppendEntriesResponse{ID: []byte("self"), Success: n < 3}, nil)
					case <-t.Context().Done():
						return
					}
				}
			}()
			p, err := network.AppendEntriesPipeline("self", "self")
			if err != nil {
				t.Fatal(err)
			}
			defer p.Close()
			ended := make(chan error, 1)
			go func() {
				var err error
				for n := 0; n < 1000 && err == nil; n++ {
					_, err = p.AppendEntries(&raft.AppendEntriesRequest{PrevLogEntry: 1}, &raft.AppendEntriesResponse{})
				}
				ended <- err
			}()
			for (<-p.Consumer()).Response().Success {
			}
			time.Sleep(time.Hour)
			if stuck := len(ended) == 0; stuck == wrapped {
				t.Errorf("with closingPipeline: %t, the sender is stuck: %t", wrapped, stuck)
			}
		})
	}
}

func TestPipelineToAnotherServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := checkIdentities(raft.NewNetworkTransport(make(pipeToSelf), 1, raftTimeout, io.Discard))
		defer network.Close()
		p, err := network.AppendEntriesPipeline("b", "self")
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		if _, err := p.AppendEntries(&raft.AppendEntriesRequest{PrevLogEntry: 1}, &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		request := <-network.Consumer()
		request.Respond(&raft.AppendEntriesResponse{ID: []byte("c"), Success: true}, nil)
		if (<-p.Consumer()).Response().Success {
			t.Error("the answer of c counts for b")
		}
	})
}

type brokenPipeline struct{ raft.AppendPipeline }

func (brokenPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	return nil, io.ErrClosedPipe
}
func (brokenPipeline) Consumer() <-chan raft.AppendFuture { return nil }
func (brokenPipeline) Close() error                       { return nil }

func TestPipelineCannotSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := closeOnFailure(brokenPipeline{}, "b")
		go func() {
			for range 2 { // nobody reads the second response
				if _, err := p.AppendEntries(&raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{}); err != nil {
					t.Error(err)
				}
			}
		}()
		if f := <-p.Consumer(); f.Response().Success || f.Error() != io.ErrClosedPipe {
			t.Errorf("got %+v, %v; want the failure", f.Response(), f.Error())
		}
		synctest.Wait()
	})
}
