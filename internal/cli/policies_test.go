package cli

import (
	"fmt"
	"strings"
	"testing"

	"skiff/agent/kubelet/topology"
)

func TestPolicyFlags(t *testing.T) {
	k, err := parseKubelet(t)
	if err != nil || k.Policies.Any() || k.NoAllocatableLimit || len(k.ReservedCgroups) != 0 {
		t.Errorf("defaults: %+v, %v", k, err)
	}
	k, err = parseKubelet(t, "--cpu-manager-policy=static", "--cpu-manager-policy-options=full-pcpus-only=true,strict-cpu-reservation=false",
		"--kube-reserved=cpu=200m", "--reserved-cpus=0-1,8", "--memory-manager-policy=Static", "--reserved-memory=0:memory=1Ki,hugepages-2Mi=2Mi;1:memory=2Ki",
		"--topology-manager-policy=restricted", "--topology-manager-scope=pod", "--topology-manager-policy-options=prefer-closest-numa-nodes=true,max-allowable-numa-nodes=16")
	cpu, pages := k.Policies.CPU, k.Reserved["hugepages-2Mi"]
	if err != nil || !cpu.Static || !cpu.FullCores || cpu.StrictReservation || cpu.Reserved.String() != "0-1,8" || k.Reserved.Cpu().String() != "3" || pages.String() != "2Mi" ||
		fmt.Sprint(k.Policies.Memory) != "{true map[0:map[hugepages-2Mi:2097152 memory:1024] 1:map[memory:2048]]}" ||
		k.Policies.Topology != (topology.Options{Policy: topology.Restricted, PodScope: true, PreferClosest: true, MaxNUMANodes: 16}) {
		t.Errorf("set: %+v, %v", k, err)
	}
	k, err = parseKubelet(t, "--enforce-node-allocatable=kube-reserved,system-reserved-compressible", "--kube-reserved=memory=1Gi,pid=100", "--kube-reserved-cgroup=/k",
		"--system-reserved=cpu=1,memory=1Gi", "--system-reserved-cgroup=/s")
	if c := k.ReservedCgroups; err != nil || !k.NoAllocatableLimit || k.Reserved.Memory().String() != "2Gi" || len(c) != 2 ||
		c[0].Path != "/k" || len(c[0].Resources) != 2 || c[0].Resources.Memory().String() != "1Gi" || c[1].Kind != "system" || len(c[1].Resources) != 1 {
		t.Errorf("enforced: %+v, %v", k, err)
	}
}

// TestBadPolicyFlags checks that each mistake is reported in one line, for the first flag.
func TestBadPolicyFlags(t *testing.T) {
	const static, memory = " --cpu-manager-policy=static --reserved-cpus=0", " --memory-manager-policy=Static"
	for _, wrong := range []string{
		"--cpu-manager-policy=Static", "--cpu-manager-policy=static", "--cpu-manager-policy-options=full-pcpus-only=true",
		"--cpu-manager-policy-options=full-pcpus-only" + static, "--cpu-manager-policy-options=align-by-socket=true" + static,
		"--cpu-manager-policy-options=distribute-cpus-across-numa=true,prefer-align-cpus-by-uncorecache=true" + static,
		"--reserved-cpus=3-1 --cpu-manager-policy=static", "--reserved-cpus=0-99999999999", "--reserved-cpus=0 --kube-reserved-cgroup=/k",
		"--memory-manager-policy=static", "--reserved-memory=0:memory=1Gi", "--reserved-memory=memory=1Gi" + memory, "--reserved-memory=-1:memory=1Gi" + memory,
		"--reserved-memory=0:cpu=1" + memory, "--reserved-memory=0:memory=0" + memory, "--reserved-memory=0:memory=1Gi;0:memory=1Gi" + memory,
		"--topology-manager-policy=strict", "--topology-manager-scope=node", "--topology-manager-policy-options=max-allowable-numa-nodes=4",
		"--enforce-node-allocatable=all", "--enforce-node-allocatable=none,pods", "--enforce-node-allocatable=kube-reserved --kube-reserved=cpu=1",
		"--enforce-node-allocatable=kube-reserved,kube-reserved-compressible --kube-reserved=cpu=1 --kube-reserved-cgroup=/k",
		"--enforce-node-allocatable=system-reserved-compressible --system-reserved=memory=1Gi --system-reserved-cgroup=/s",
	} {
		flag, _, _ := strings.Cut(strings.TrimPrefix(wrong, "--"), "=")
		if _, err := parseKubelet(t, strings.Fields(wrong)...); err == nil || !strings.HasPrefix(err.Error(), flag+": ") || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v", wrong, err)
		}
	}
}
