package cli

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"skiff/agent/kubelet"
	"skiff/agent/kubelet/cpumanager"
	"skiff/agent/kubelet/topology"
)

const (
	flagCPUPolicy       = "cpu-manager-policy"
	flagCPUOptions      = "cpu-manager-policy-options"
	flagMemoryPolicy    = "memory-manager-policy"
	flagTopologyPolicy  = "topology-manager-policy"
	flagTopologyScope   = "topology-manager-scope"
	flagTopologyOptions = "topology-manager-policy-options"

	optionClosest  = "prefer-closest-numa-nodes"
	optionMaxNodes = "max-allowable-numa-nodes"
)

// policyFlags returns the flags of the CPU, memory and topology managers.
func policyFlags() []cli.Flag {
	names := slices.Sorted(maps.Keys(cpuOptions(&cpumanager.Options{})))
	return []cli.Flag{
		stringFlag(flagCPUPolicy, "none", "none, or static: containers of guaranteed pods that request whole CPUs get exclusive CPUs"),
		listFlag(flagCPUOptions, "option of the static policy, NAME=true: "+strings.Join(names, ", ")),
		stringFlag(flagMemoryPolicy, "None", "None, or Static: containers of guaranteed pods get their memory from as few NUMA nodes as possible"),
		stringFlag(flagTopologyPolicy, string(topology.None), "how strictly a container's CPUs, memory and devices must be on the same NUMA nodes: none, best-effort, restricted, single-numa-node"),
		stringFlag(flagTopologyScope, "container", "what is aligned together: container or pod"),
		listFlag(flagTopologyOptions, "option of that policy: "+optionClosest+"=true, "+optionMaxNodes+"=NUMBER"),
	}
}

// cpuOptions returns the options that upstream allows by default, by their names.
func cpuOptions(o *cpumanager.Options) map[string]*bool {
	return map[string]*bool{
		"full-pcpus-only": &o.FullCores, "distribute-cpus-across-numa": &o.DistributeAcrossNUMA,
		"strict-cpu-reservation": &o.StrictReservation, "prefer-align-cpus-by-uncorecache": &o.AlignByCache,
	}
}

// policies reads the policies. The reservations must have been read.
func (p *parser) policies(k *kubelet.Options) {
	cpu, memory := &k.Policies.CPU, &k.Policies.Memory
	cpu.Static = p.oneOf(flagCPUPolicy, "none", "static") == "static"
	p.cpuOptions(cpu)
	if cpu.Static && k.Reserved.Cpu().IsZero() && len(p.list(flagReservedCPUs)) == 0 {
		p.badf(flagCPUPolicy, "static needs at least one reserved CPU; set --%s, or cpu in --%s or --%s", flagReservedCPUs, flagKubeReserved, flagSystemReserved)
	}
	memory.Static = p.oneOf(flagMemoryPolicy, "None", "Static") == "Static"
	if !memory.Static && len(memory.Reserved) > 0 {
		p.badf(flagReservedMemory, "needs --%s Static", flagMemoryPolicy)
	}
	k.Policies.Topology = topology.Options{
		Policy:   topology.PolicyName(p.oneOf(flagTopologyPolicy, string(topology.None), string(topology.BestEffort), string(topology.Restricted), string(topology.SingleNUMANode))),
		PodScope: p.oneOf(flagTopologyScope, "container", "pod") == "pod",
	}
	p.topologyOptions(&k.Policies.Topology)
}

func (p *parser) oneOf(flag string, values ...string) string {
	value := p.String(flag)
	if !slices.Contains(values, value) {
		p.badf(flag, "invalid value %q, expected %s", value, strings.Join(values, " or "))
	}
	return value
}

func (p *parser) cpuOptions(o *cpumanager.Options) {
	known := cpuOptions(o)
	for _, s := range p.list(flagCPUOptions) {
		name, text, _ := strings.Cut(s, "=")
		on, err := strconv.ParseBool(text)
		switch {
		case known[name] == nil:
			p.badf(flagCPUOptions, "option %q is not supported, only %s", name, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		case err != nil:
			p.badf(flagCPUOptions, "invalid option %q, expected %s=true", s, name)
		case !o.Static:
			p.badf(flagCPUOptions, "%s needs --%s static", name, flagCPUPolicy)
		default:
			*known[name] = on
		}
	}
	if o.AlignByCache && o.DistributeAcrossNUMA {
		p.badf(flagCPUOptions, "prefer-align-cpus-by-uncorecache cannot be combined with distribute-cpus-across-numa")
	}
}

func (p *parser) topologyOptions(o *topology.Options) {
	for _, s := range p.list(flagTopologyOptions) {
		name, text, _ := strings.Cut(s, "=")
		on, notBool := strconv.ParseBool(text)
		n, _ := strconv.Atoi(text)
		switch {
		case name == optionClosest && notBool == nil:
			o.PreferClosest = on
		case name == optionMaxNodes && n >= topology.DefaultMaxNUMANodes:
			o.MaxNUMANodes = n
		default:
			p.badf(flagTopologyOptions, "invalid option %q, expected %s=true, or %s with %d or more", s, optionClosest, optionMaxNodes, topology.DefaultMaxNUMANodes)
		}
	}
}
