package bench

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"skiff/store"
	raftstore "skiff/store/cluster"
	"skiff/test/bench/compare"
	"skiff/test/bench/load"
	"skiff/test/bench/peers"
	"skiff/test/e2e/host"
)

// threeStores is a replicated store on three hosts in one network.
type threeStores struct {
	name string
	put  put
	// host is one of the three. They have their files on the same disk.
	host *host.Host
}

// BenchmarkServers measures the stores of three servers, Skiff's and etcd, and the cost of three
// idle servers. `make bench-servers` runs it.
func BenchmarkServers(b *testing.B) {
	newHost(b) // skips the benchmark if hosts cannot be created
	b.Run("stores", func(b *testing.B) {
		path, err := peers.Program("etcd")
		if err == nil {
			_, err = os.Stat(path)
		}
		if err != nil {
			b.Skip(err)
		}
		for b.Loop() {
			t, err := compare.Open(besideDir, "Skiff", "upstream")
			if err != nil {
				b.Fatal(err)
			}
			for _, open := range []func(*testing.B) threeStores{openThree, func(b *testing.B) threeStores { return startThreeEtcds(b, path) }} {
				b.Run("three", func(b *testing.B) { measureThree(b, open(b), t) })
			}
			if err := t.Write(besideDir); err != nil {
				b.Error(err)
			}
		}
	})
	b.Run("idle", benchmarkIdleServers)
}

// measureThree is like measureStore for three stores, through the leader.
func measureThree(b *testing.B, s threeStores, t *compare.Table) {
	const group = "Writing to the stores of three servers"
	value := string(make([]byte, 512))
	for _, clients := range load.Clients {
		var puts atomic.Int64
		s.host.SyncDisk()
		before := s.host.DiskWrites() // a process is charged for a whole folio when it changes one block
		err := load.Throughput{Rival: s.name, Group: group, Into: t}.Measure(b.Context(), clients, func(ctx context.Context, client, turn int) error {
			puts.Add(1)
			return s.put(ctx, fmt.Sprintf("configmaps/ns%d/%d", client, turn%1000), value)
		})
		if err != nil {
			b.Fatal(err)
		}
		each := float64(s.host.DiskWrites().Since(before).Bytes) / 3 / float64(puts.Load()) / 1024
		t.Add(s.name, compare.Series{Group: group, Name: "written to each disk per write", Unit: "KiB", Of: "clients"}, clients, each)
	}
}

// overHost is the network of a store on a host: TCP without encryption, like between etcd members
// by default.
type overHost struct {
	net.Listener
	host *host.Host
}

func (o overHost) Dial(ctx context.Context, address string) (net.Conn, error) {
	return o.host.Dial(ctx, "tcp", address)
}

func listenOn(b *testing.B, h *host.Host) (l net.Listener) {
	b.Helper()
	err := h.Inside(func() (err error) {
		l, err = net.Listen("tcp4", h.Addr.String()+":6443")
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return l
}

// openThree opens three stores in this process, each on a separate host.
func openThree(b *testing.B) threeStores {
	lan := host.NewNetwork(b)
	var first *raftstore.Store
	var seeds []string
	var h *host.Host
	for i := range 3 {
		h = host.New(b, host.Config{Network: lan})
		cfg := raftstore.Config{Dir: h.DataDir, NodeID: fmt.Sprint("s", i), Network: overHost{listenOn(b, h), h}, Seeds: seeds}
		if first != nil {
			cfg.Cluster = first.Cluster()
		}
		s, err := raftstore.Open(cfg)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() {
			if err := s.Close(); err != nil {
				b.Error(err)
			}
		})
		if first == nil {
			first, seeds = s, []string{cfg.Network.Addr().String()}
		}
	}
	for voters := 0; voters < 3; time.Sleep(100 * time.Millisecond) {
		voters = 0
		for _, s := range first.Servers(b.Context()) {
			if s.Voter {
				voters++
			}
		}
	}
	return threeStores{
		name: "Skiff",
		put: func(ctx context.Context, key, value string) error {
			_, err := first.Txn(ctx, store.Op{Key: key, Value: []byte(value), Expect: store.AnyRevision})
			return err
		},
		host: h,
	}
}

// startThreeEtcds starts three etcd members with their defaults.
func startThreeEtcds(b *testing.B, path string) threeStores {
	lan := host.NewNetwork(b)
	var hosts []*host.Host
	var members []string
	for i := range 3 {
		h := host.New(b, host.Config{Network: lan})
		hosts = append(hosts, h)
		members = append(members, fmt.Sprintf("s%d=http://%s:2380", i, h.Addr))
	}
	for i, h := range hosts {
		client, peer := fmt.Sprintf("http://%s:2379", h.Addr), fmt.Sprintf("http://%s:2380", h.Addr)
		cmd := h.Command(context.Background(), path, "--name", fmt.Sprint("s", i), "--data-dir", h.DataDir, "--log-level", "error",
			"--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
			"--initial-cluster", strings.Join(members, ","))
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := cmd.Start(); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() {
			_ = cmd.Process.Signal(syscall.SIGTERM) // it may have exited
			_ = cmd.Wait()                          // it can fail without the others
		})
	}
	client := clientOfLeader(b, hosts)
	return threeStores{
		name: "upstream",
		put: func(ctx context.Context, key, value string) error {
			_, err := client.Put(ctx, key, value)
			return err
		},
		host: hosts[0],
	}
}

// clientOfLeader waits until one of them is the leader.
func clientOfLeader(b *testing.B, hosts []*host.Host) *clientv3.Client {
	b.Helper()
	for begin := time.Now(); time.Since(begin) < time.Minute; time.Sleep(100 * time.Millisecond) {
		for _, h := range hosts {
			endpoint := h.Addr.String() + ":2379"
			client, err := clientv3.New(clientv3.Config{
				Endpoints: []string{endpoint}, DialTimeout: time.Second,
				DialOptions: []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return h.Dial(ctx, "tcp", address) })},
			})
			if err != nil {
				b.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(b.Context(), time.Second)
			status, err := client.Status(ctx, endpoint)
			cancel()
			if err == nil && status.Leader == status.Header.MemberId {
				b.Cleanup(func() { _ = client.Close() })
				return client
			}
			_ = client.Close() // another one leads, or none
		}
	}
	b.Fatal("etcd has no leader")
	return nil
}

// benchmarkIdleServers reports the cost of each of three idle servers, which are also nodes.
func benchmarkIdleServers(b *testing.B) {
	for b.Loop() {
		lan := host.NewNetwork(b)
		var hosts []*host.Host
		for _, name := range []string{"one", "two", "three"} {
			h := host.New(b, host.Config{Network: lan, NodeName: name})
			if len(hosts) == 0 {
				h.Start()
			} else {
				token := strings.TrimSpace(hosts[0].Skiff("token", "create", "--role", "server"))
				h.Start("--server", hosts[0].URL(), "--token", token)
			}
			hosts = append(hosts, h)
		}
		time.Sleep(idleSettle)
		before := make([]costs, len(hosts))
		for i, h := range hosts {
			before[i] = costOfAll(b, h)
		}
		const while = 10 * idleWindow
		time.Sleep(while)
		for i, h := range hosts {
			now := costOfAll(b, h)
			b.ReportMetric(now.anonymous, h.NodeName+"-MiB")
			b.ReportMetric(100*(now.processor-before[i].processor).Seconds()/while.Seconds(), h.NodeName+"-%cpu")
			b.ReportMetric(float64(now.written-before[i].written)/1e6*time.Hour.Seconds()/while.Seconds(), h.NodeName+"-MB/h")
		}
	}
	b.ReportMetric(0, "ns/op")
}
