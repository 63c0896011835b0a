package etcd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skiff/store"
	"skiff/store/etcd/etcdtest"
)

func TestValidate(t *testing.T) {
	for endpoints, want := range map[string]string{
		"https://a:2379,https://b":      "<nil>",
		"http://127.0.0.1:2379":         "<nil>",
		"http://192.0.2.1:2379":         "use https for 192.0.2.1:2379",
		"https://a,http://localhost":    "use https for all members",
		"postgres://user:hidden@db/k3s": "other databases are not supported",
	} {
		got := fmt.Sprint(errors.Join((&Options{Endpoints: strings.Split(endpoints, ",")}).Validate()...))
		if !strings.Contains(got, want) || strings.Contains(got, "hidden") {
			t.Errorf("%s: got %s, want %s", endpoints, got, want)
		}
	}
}

func TestTLS(t *testing.T) {
	cert, key := etcdtest.Certificate(t, net.IPv4(127, 0, 0, 1))
	other, _ := etcdtest.Certificate(t, net.IPv4(127, 0, 0, 1))
	e := etcdtest.Start(t, "https", "--cert-file", cert, "--key-file", key, "--trusted-ca-file", cert, "--client-cert-auth")
	cfg := config(t, e.Address, "a")
	// The first member is down.
	cfg.Options = Options{Endpoints: []string{"https://127.0.0.1:1", "https://" + e.Address}, CAFile: cert, CertFile: cert, KeyFile: key}
	put(t, open(t, cfg), "pods/p", "1")

	cfg.CAFile, cfg.Endpoints = other, cfg.Endpoints[1:]
	conn, err := cfg.dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := pb.NewKVClient(conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("a")}); !strings.Contains(fmt.Sprint(err), "x509") {
		t.Errorf("with another CA: %v", err)
	}
}

// loseResponses loses the response to every other write of a batch.
func loseResponses() grpc.DialOption {
	var writes atomic.Int64
	return grpc.WithUnaryInterceptor(func(ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		err := invoke(ctx, method, request, response, conn, opts...)
		if txn, ok := request.(*pb.TxnRequest); ok && len(txn.Failure) > 0 && writes.Add(1)%2 == 1 {
			return status.Error(codes.Unavailable, "the connection broke")
		}
		return err
	})
}

func TestLostResponses(t *testing.T) {
	cfg := config(t, etcdtest.Start(t, "http").Address, "a")
	cfg.dialOptions = []grpc.DialOption{loseResponses()}
	s := open(t, cfg)
	for before := range int64(4) {
		// A repeated write would conflict with itself.
		revisions, err := s.Txn(t.Context(), store.Op{Key: "pods/p", Value: []byte("x"), Expect: before})
		if err != nil || revisions[0] != before+1 || s.Revision() != before+1 {
			t.Fatalf("got %v, %v at revision %d", revisions, err, s.Revision())
		}
	}
}
