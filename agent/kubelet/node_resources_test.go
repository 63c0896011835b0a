package kubelet

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"skiff/agent/kubelet/stats"
)

func TestLimitsOfAllPods(t *testing.T) {
	n := &nodeResources{
		machine: machineInfo{cpus: 4, memory: 8 << 30, hugepages: corev1.ResourceList{"hugepages-2Mi": resource.MustParse("2Gi")}}, dir: t.TempDir(),
		reserved: corev1.ResourceList{
			"cpu": resource.MustParse("1"), "memory": resource.MustParse("1Gi"), "hugepages-2Mi": resource.MustParse("1Gi"), ResourcePIDs: resource.MustParse("100"),
		},
	}
	if r := n.cgroup(); r.CPUShares != 3072 || r.Memory != 5<<30 || r.Hugepages["2MB"] != 1<<30 || r.PIDs != stats.MaxThreads()-100 {
		t.Errorf("enforced: %+v", r)
	}
	n.unenforced = true
	if r := n.cgroup(); r.CPUShares != 4096 || r.Memory != 8<<30 || r.Hugepages["2MB"] != 2<<30 || r.PIDs != podPIDs(stats.MaxThreads()) {
		t.Errorf("not enforced: %+v", r)
	}
	allocatable := n.allocatable()
	if _, hasPIDs := allocatable[ResourcePIDs]; hasPIDs || allocatable.Memory().Value() != 5<<30 || allocatable.Cpu().Value() != 3 {
		t.Errorf("allocatable: %v", allocatable)
	}
}

func TestReservedTooMuch(t *testing.T) {
	for reservation, fits := range map[string]bool{
		"cpu=3900m": true, "cpu=4": false, "cpu=200": false, "memory=7Gi": true, "memory=100Gi": false,
		"ephemeral-storage=1Mi": true, "ephemeral-storage=1Ei": false, "pid=900": true, "pid=901": false, "pid=1e30": false,
	} {
		name, text, _ := strings.Cut(reservation, "=")
		n := &nodeResources{machine: machineInfo{cpus: 4, memory: 8 << 30}, dir: t.TempDir(), reserved: corev1.ResourceList{corev1.ResourceName(name): resource.MustParse(text)}}
		if err := n.checkReserved(1000); (err == nil) != fits || err != nil && !strings.HasPrefix(err.Error(), name+"=") {
			t.Errorf("%s: %v", reservation, err)
		}
	}
}

func TestDefaultReservation(t *testing.T) {
	reserved := func(q string) corev1.ResourceList {
		return corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(q)}
	}
	for _, tt := range []struct {
		cfg  Config
		mib  int64
		want string
	}{
		{Config{ControlPlane: true}, 98, "73Mi"},
		{Config{ControlPlane: true}, 1024, "172Mi"},
		{Config{}, 1024, "128Mi"},
		{Config{}, 1 << 20, "512Mi"},
		{Config{Options: Options{Reserved: reserved("10Mi")}}, 1024, "128Mi"},
		{Config{Options: Options{Reserved: reserved("300Mi")}}, 1024, "300Mi"},
		{Config{Options: Options{Reserved: reserved("0"), SkiffMemoryReserved: true}}, 1024, "0"},
	} {
		if got := tt.cfg.reservation(tt.mib << 20); got.Memory().String() != tt.want {
			t.Errorf("%d MiB: got %s, want %s", tt.mib, got.Memory(), tt.want)
		}
	}
}
