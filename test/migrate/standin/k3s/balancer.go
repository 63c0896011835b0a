package main

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/url"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// balancer is the file in which an agent remembers the servers.
type balancer struct {
	ServerURL       string
	ServerAddresses []string
}

func (n *node) balancerFile() string { return n.path("agent/etc/k3s-agent-load-balancer.json") }

// join starts an agent's load balancer, and waits for a server that admits the node.
func (n *node) join() (a admission) {
	listener := must(net.Listen("tcp", local))
	go func() {
		for {
			go n.forward(must(listener.Accept()))
		}
	}()
	n.ask(local, "/v1-k3s/config", &a)
	return a
}

// forward connects a client to the first server that accepts.
func (n *node) forward(client net.Conn) {
	defer client.Close()
	var b balancer
	if exists(n.balancerFile()) {
		check(json.Unmarshal([]byte(read(n.balancerFile())), &b))
	}
	for _, address := range append(b.ServerAddresses, must(url.Parse(n.get("server"))).Host) {
		if server, err := net.DialTimeout("tcp", address, 2*time.Second); err == nil {
			go func() {
				_, _ = io.Copy(server, client)
				server.Close()
			}()
			_, _ = io.Copy(client, server)
			return
		}
	}
}

// followServers keeps the addresses of the service kubernetes in the load balancer's file.
func (n *node) followServers(client kubernetes.Interface) {
	for ; ; time.Sleep(2 * time.Second) {
		slice, err := client.DiscoveryV1().EndpointSlices("default").Get(context.Background(), "kubernetes", metav1.GetOptions{})
		if err != nil {
			continue
		}
		b := balancer{ServerURL: n.get("server")}
		for _, e := range slice.Endpoints {
			b.ServerAddresses = append(b.ServerAddresses, net.JoinHostPort(e.Addresses[0], must(url.Parse(b.ServerURL)).Port()))
		}
		slices.Sort(b.ServerAddresses)
		write(n.balancerFile(), must(json.MarshalIndent(b, "", "  ")), 0o644)
	}
}
