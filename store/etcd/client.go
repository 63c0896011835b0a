package etcd

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"

	"skiff/internal/chans"
	"skiff/store/mvcc"
)

const (
	// attemptTimeout limits a request to one member, requestTimeout all attempts together.
	attemptTimeout = 3 * time.Second
	requestTimeout = 10 * time.Second
	retryInterval  = 100 * time.Millisecond
)

// Options say how to reach etcd.
type Options struct {
	// Endpoints are the URLs of etcd's members.
	Endpoints []string
	// CAFile verifies the members; "" uses the system's CAs. CertFile and KeyFile are the client
	// certificate, which is read again for each connection.
	CAFile, CertFile, KeyFile string

	dialOptions []grpc.DialOption // for tests
}

// Validate returns the mistakes in o, each with the name of its flag.
func (o *Options) Validate() (errs []error) {
	if len(o.Endpoints) == 0 {
		if o.CAFile+o.CertFile+o.KeyFile != "" {
			errs = append(errs, errors.New("datastore-endpoint: must be set together with the files for the datastore"))
		}
		return errs
	}
	if _, _, err := o.addresses(); err != nil {
		errs = append(errs, fmt.Errorf("datastore-endpoint: %w", err))
	}
	if _, err := o.tlsConfig(); err != nil {
		errs = append(errs, err)
	}
	return errs
}

func (o *Options) addresses() (list []resolver.Address, secure bool, err error) {
	for i, endpoint := range o.Endpoints {
		u, err := url.Parse(endpoint)
		// The URL is not repeated: that of an SQL database, which k3s accepts, contains a password.
		if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil || len(u.Path) > 1 {
			return nil, false, errors.New("use URLs of etcd members, such as https://etcd.example.com:2379; other databases are not supported")
		}
		if i > 0 && secure != (u.Scheme == "https") {
			return nil, false, errors.New("use https for all members")
		}
		ip, _ := netip.ParseAddr(u.Hostname())
		if secure = u.Scheme == "https"; !secure && !ip.IsLoopback() && u.Hostname() != "localhost" {
			return nil, false, fmt.Errorf("use https for %s: whoever can write to etcd controls the cluster", u.Host)
		}
		list = append(list, resolver.Address{Addr: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "2379")), ServerName: u.Hostname()})
	}
	return list, secure, nil
}

func (o *Options) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if o.CAFile != "" {
		text, err := os.ReadFile(o.CAFile)
		if err != nil {
			return nil, fmt.Errorf("datastore-cafile: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("datastore-cafile: %s contains no certificate", o.CAFile)
		}
	}
	if o.CertFile == "" && o.KeyFile == "" {
		return config, nil
	}
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(o.CertFile, o.KeyFile)
		return &pair, err
	}
	if _, err := config.GetClientCertificate(nil); err != nil {
		return nil, fmt.Errorf("datastore-certfile: cannot load it with --datastore-keyfile: %w", err)
	}
	return config, nil
}

// dial returns a connection that sends each request to the next member that is connected.
func (o *Options) dial() (*grpc.ClientConn, error) {
	addresses, secure, err := o.addresses()
	if err != nil {
		return nil, err
	}
	transport := insecure.NewCredentials()
	if secure {
		config, err := o.tlsConfig()
		if err != nil {
			return nil, err
		}
		transport = credentials.NewTLS(config)
	}
	members := manual.NewBuilderWithScheme("etcd")
	members.InitialState(resolver.State{Addresses: addresses})
	return grpc.NewClient("etcd:///members", append(slices.Clone(o.dialOptions),
		grpc.WithResolvers(members), grpc.WithTransportCredentials(transport), grpc.WithNoProxy(),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig":[{"round_robin":{}}]}`),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: retryInterval, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second}, MinConnectTimeout: requestTimeout,
		}),
	)...)
}

// requireLeader makes a member that is cut off from the others refuse requests and end watches.
func requireLeader(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "hasleader", "true")
}

// retry calls a request that can be repeated without harm, until it gets an answer or time is up.
func retry[T any](ctx context.Context, request func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(requireLeader(ctx), requestTimeout)
	defer cancel()
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		response, err := request(attempt)
		cancel()
		if !isTransient(err) || !chans.Sleep(ctx, retryInterval) {
			return response, err
		}
	}
}

// isTransient reports whether err says nothing about the request itself. Some of etcd's timeouts
// have the code Unknown.
func isTransient(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.Canceled || code == codes.Unknown || code == codes.Internal
}

// The keys below the prefix; see the package's documentation.
const (
	headKey    = "head"
	itemsKey   = "items/"
	serversKey = "servers/"
	aliveKey   = "alive/"
	waitingKey = "waiting"
	purgedKey  = "purged"
	founderKey = "founder"
)

// keys builds the parts of transactions for the keys below a prefix.
type keys string

func (k keys) of(key string) []byte { return []byte(string(k) + key) }

func (k keys) end() []byte { return []byte(mvcc.PrefixEnd(string(k))) }

func (k keys) get(key string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: k.of(key)}}}
}

func (k keys) put(key string, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: k.of(key), Value: value}}}
}

func (k keys) delete(key string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: k.of(key)}}}
}

// modified compares the etcd revision of a key's last change, which is 0 if it does not exist.
func (k keys) modified(key string, is pb.Compare_CompareResult, revision int64) []*pb.Compare {
	return []*pb.Compare{{Key: k.of(key), Target: pb.Compare_MOD, Result: is, TargetUnion: &pb.Compare_ModRevision{ModRevision: revision}}}
}

// nest packs operations into nested transactions, which keep their order. By default, etcd limits
// the widths of all levels to 128 together.
func nest(ops []*pb.RequestOp) (groups []*pb.RequestOp) {
	for group := range slices.Chunk(ops, groupSize) {
		groups = append(groups, &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: group}}})
	}
	return groups
}

const (
	groupSize = 64
	// maxOps is how many changes fit into one transaction beside the head.
	maxOps = groupSize * (128 - groupSize - 1)
	// batchBytes limits the transactions that share one of etcd, which accepts 1.5 MiB by default.
	batchBytes = 1 << 20
)

// txn sends a transaction that can be repeated without harm.
func (s *Store) txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	return retry(ctx, func(ctx context.Context) (*pb.TxnResponse, error) { return s.kv.Txn(ctx, r) })
}
