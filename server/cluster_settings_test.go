package server

import (
	"strings"
	"testing"
	"time"

	"k8s.io/utils/ptr"

	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
	"skiff/proxy/overlay"
	"skiff/server/cluster/join"
)

// TestAdopt merges the cluster's settings into those of a user who has set at most one flag.
func TestAdopt(t *testing.T) {
	p, err := pki.Open(pki.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	has := join.ServerJoinResponse{
		Store: "cluster", NotReadySeconds: ptr.To[int64](7), UnreachableSeconds: ptr.To[int64](8),
		Cluster: clusterinfo.Info{
			ClusterDomain: "shed", Overlay: "wireguard", NodeMonitorGracePeriod: 5 * time.Second,
			Servers: []string{"https://192.0.2.1:6443"}, ClientCA: p.Client.PEM(),
		}.ConfigMap().Data,
	}
	keys := []string{"cluster-cidr", "service-cidr", "cluster-dns", "cluster-domain", "overlay", "node-monitor-grace-period", "default-not-ready-toleration-seconds", "default-unreachable-toleration-seconds"}
	for _, c := range []struct {
		set     string
		joining bool
		want    string
	}{
		{"", true, ""},
		{"", false, ""},
		{"cluster-domain", true, "cluster-domain: the cluster uses shed, remove your setting"},
		{"cluster-domain", false, "cluster-domain: the cluster uses shed, remove your setting"},
		{"overlay", true, "overlay: the cluster uses wireguard, remove your setting"},
		{"overlay", false, ""},
		{"default-unreachable-toleration-seconds", true, "default-unreachable-toleration-seconds: the cluster uses 8, remove your setting"},
		{"default-unreachable-toleration-seconds", false, ""},
	} {
		own := Config{ClusterDomain: "home", Overlay: overlay.VXLAN, NodeLoss: NodeLoss{MonitorGrace: time.Minute, NotReady: ptr.To[int64](300), Unreachable: ptr.To[int64](300)}}
		for _, key := range keys {
			if key != c.set {
				own.UnsetFlags = append(own.UnsetFlags, key)
			}
		}
		got := ""
		if err := own.mergeClusterSettings(has, c.joining); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%q set, joining %t: %q, want %q", c.set, c.joining, got, c.want)
		}
		if kept := own.Overlay == overlay.VXLAN; kept != (c.set == "overlay") {
			t.Errorf("%q set: the overlay is %s", c.set, own.Overlay)
		}
		if kept := *own.NodeLoss.Unreachable == 300; kept != strings.Contains(c.set, "unreachable") {
			t.Errorf("%q set: unreachable is %d s", c.set, *own.NodeLoss.Unreachable)
		}
	}
}
