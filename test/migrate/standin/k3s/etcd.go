package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const etcdURL = "https://127.0.0.1:2379"

func (n *node) usesEtcd() bool {
	return n.get("cluster-init") == "true" || n.get("server") != "" || exists(n.path("server/db/etcd"))
}

func memberName(node string) string { return fmt.Sprintf("%s-%.4x", node, sha256.Sum256([]byte(node))) }
func peerURL(ip string) string      { return "https://" + ip + ":2380" }

// startEtcd starts a member. peers is its initial cluster if it has just been added to one.
func (s *server) startEtcd(peers string) map[string]string {
	file := func(name string) string { return s.tls("etcd/" + name) }
	newClient(file("server-ca"), "etcd-client").write(file("client"))
	newServing(file("server-ca"), "etcd-server", s.ip).write(file("server-client"))
	newServing(file("peer-ca"), "etcd-peer", s.ip).write(file("peer-server-client"))
	name, own, state := memberName(s.name), "https://"+s.ip+":2379", "new"
	if peers != "" {
		state = "existing"
	}
	write(s.path("server/db/etcd/name"), name, 0o600)
	s.start("etcd", map[string]string{
		"name": name, "data-dir": s.path("server/db/etcd"), "heartbeat-interval": "500", "election-timeout": "5000",
		"initial-cluster": cmp.Or(peers, name+"="+peerURL(s.ip)), "initial-cluster-state": state,
		"listen-client-urls": etcdURL + "," + own, "advertise-client-urls": own, "listen-peer-urls": peerURL(s.ip), "initial-advertise-peer-urls": peerURL(s.ip),
		"client-cert-auth": "true", "trusted-ca-file": file("server-ca.crt"), "cert-file": file("server-client.crt"), "key-file": file("server-client.key"),
		"peer-client-cert-auth": "true", "peer-trusted-ca-file": file("peer-ca.crt"), "peer-cert-file": file("peer-server-client.crt"), "peer-key-file": file("peer-server-client.key"),
	}, "etcd-arg")
	retry("the quorum of etcd", func() error {
		return s.withEtcd(func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Get(ctx, "health")
			return err
		})
	})
	return map[string]string{"etcd-servers": etcdURL, "etcd-cafile": file("server-ca.crt"), "etcd-certfile": file("client.crt"), "etcd-keyfile": file("client.key")}
}

func (s *server) withEtcd(do func(context.Context, *clientv3.Client) error) error {
	c := must(clientv3.New(clientv3.Config{
		Endpoints: []string{etcdURL}, TLS: &tls.Config{RootCAs: pool(s.tls("etcd/server-ca")), Certificates: []tls.Certificate{load(s.tls("etcd/client"))}},
	}))
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return do(ctx, c)
}

// addMember returns the initial cluster of a new member.
func (s *server) addMember(name, ip string) (string, error) {
	peers := []string{memberName(name) + "=" + peerURL(ip)}
	err := s.withEtcd(func(ctx context.Context, c *clientv3.Client) error {
		list, err := c.MemberList(ctx)
		if err != nil {
			return err
		}
		others := slices.DeleteFunc(slices.Clone(list.Members), func(m *etcdserverpb.Member) bool { return m.PeerURLs[0] == peerURL(ip) })
		for _, m := range others {
			peers = append(peers, m.Name+"="+m.PeerURLs[0])
		}
		if len(others) == len(list.Members) {
			_, err = c.MemberAdd(ctx, []string{peerURL(ip)})
		}
		return err
	})
	return strings.Join(peers, ","), err
}
