package topology_test

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/cpuset"

	"skiff/agent/kubelet/topology"
	"skiff/agent/kubelet/topology/topologytest"
)

func TestRead(t *testing.T) {
	m := topologytest.Machine(t, topologytest.Shape{Sockets: 2, Nodes: 4, Caches: 8, Cores: 16, Threads: 2})
	if want := (topology.CPU{ID: 27, Core: 11, Cache: 10, Socket: 1, Node: 2}); len(m.CPUs) != 32 || m.CPUs[27] != want {
		t.Errorf("CPUs: %+v, want %+v among 32", m.CPUs, want)
	}
	want := topology.Node{ID: 1, Memory: topology.Amounts{"memory": 8 << 30, "hugepages-2Mi": 1 << 30}, Distances: []int{32, 10, 32, 12}}
	if len(m.Nodes) != 4 || !reflect.DeepEqual(m.Nodes[1], want) {
		t.Errorf("nodes: %+v, want %+v among 4", m.Nodes, want)
	}
	m.Restrict(cpuset.New(1, 2, 99), cpuset.New(0))
	if got := m.CPUSet().String(); got != "1-2" || len(m.Nodes[0].Memory) != 2 || len(m.Nodes[1].Memory) != 0 {
		t.Errorf("in a container: CPUs %s, nodes %+v", got, m.Nodes)
	}
}

// TestReadSmallBox has a kernel that knows neither NUMA nor caches, and a CPU that is offline.
func TestReadSmallBox(t *testing.T) {
	sys := t.TempDir()
	dir := filepath.Join(sys, "devices", "system", "cpu")
	if _, err := topology.Read(sys, nil); err == nil {
		t.Error("an empty sysfs is accepted")
	}
	if err := os.MkdirAll(filepath.Join(dir, "cpu2", "topology"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{"online": "0,2\n", "cpu2/topology/physical_package_id": "-1\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	m, err := topology.Read(sys, corev1.ResourceList{"cpu": resource.MustParse("2"), "memory": resource.MustParse("256Mi"), "hugepages-2Mi": resource.MustParse("4Mi")})
	want := &topology.Machine{
		CPUs:  []topology.CPU{{}, {ID: 2, Core: 2}},
		Nodes: []topology.Node{{Memory: topology.Amounts{"memory": 252 << 20, "hugepages-2Mi": 4 << 20}, Distances: []int{0}}},
	}
	if err != nil || !reflect.DeepEqual(m, want) {
		t.Errorf("got %+v, %v, want %+v", m, err, want)
	}
}
