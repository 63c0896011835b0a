package cli

import (
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/cpuset"

	"skiff/agent/kubelet"
	"skiff/agent/kubelet/topology"
)

const (
	flagKubeReserved   = "kube-reserved"
	flagSystemReserved = "system-reserved"
	flagReservedCPUs   = "reserved-cpus"
	flagReservedMemory = "reserved-memory"
	flagEnforce        = "enforce-node-allocatable"

	// These suffixes follow the names of the first two flags.
	suffixCgroup       = "-cgroup"
	suffixCompressible = "-compressible"
)

// reservable are the resources that can be kept free.
var reservable = []string{string(corev1.ResourceCPU), string(corev1.ResourceMemory), string(corev1.ResourceEphemeralStorage), string(kubelet.ResourcePIDs)}

// enforceable are the values of flagEnforce.
var enforceable = []string{"pods", flagKubeReserved, flagKubeReserved + suffixCompressible, flagSystemReserved, flagSystemReserved + suffixCompressible, "none"}

// reservedFlags returns the flags for what pods cannot have.
func reservedFlags() []cli.Flag {
	return []cli.Flag{
		listFlag(flagKubeReserved, "resource to keep free for Skiff, RESOURCE=QUANTITY: "+strings.Join(reservable, ", ")+"; default: up to 512Mi of memory, by the size of the box"),
		listFlag(flagSystemReserved, "resource to keep free for other programs on this box, like "+flagKubeReserved),
		listFlag(flagReservedCPUs, "CPUs to keep free, such as 0-1,8; replaces cpu in "+flagKubeReserved+" and "+flagSystemReserved),
		listFlag(flagReservedMemory, "on which NUMA node to keep memory and huge pages free, NODE:RESOURCE=QUANTITY; default: all on the first one"),
		listFlag(flagEnforce, "where to enforce Node Allocatable: "+strings.Join(enforceable, ", "), "pods"),
		stringFlag(flagKubeReserved+suffixCgroup, "", "existing cgroup to limit to "+flagKubeReserved+", such as /system.slice/skiff.service"),
		stringFlag(flagSystemReserved+suffixCgroup, "", "existing cgroup to limit to "+flagSystemReserved+", such as /user.slice"),
	}
}

// reserved reads what is kept free for Skiff and for other programs.
func (p *parser) reserved(k *kubelet.Options) {
	enforce := p.list(flagEnforce)
	for _, what := range enforce {
		if !slices.Contains(enforceable, what) {
			p.badf(flagEnforce, "invalid value %q, expected %s", what, strings.Join(enforceable, ", "))
		} else if what == "none" && len(enforce) > 1 {
			p.badf(flagEnforce, "none cannot be combined with other values")
		}
	}
	k.Reserved, k.NoAllocatableLimit = corev1.ResourceList{}, !slices.Contains(enforce, "pods")
	for _, flag := range []string{flagKubeReserved, flagSystemReserved} {
		list := p.reservation(flag)
		for name, q := range list {
			reserve(k.Reserved, name, q)
		}
		if flag == flagKubeReserved {
			_, k.SkiffMemoryReserved = list[corev1.ResourceMemory]
		}
		if c, ok := p.reservedCgroup(flag, list, enforce); ok {
			k.ReservedCgroups = append(k.ReservedCgroups, c)
		}
	}
	if k.Policies.CPU.Reserved = p.reservedCPUs(); !k.Policies.CPU.Reserved.IsEmpty() {
		k.Reserved[corev1.ResourceCPU] = *resource.NewQuantity(int64(k.Policies.CPU.Reserved.Size()), resource.DecimalSI)
	}
	k.Policies.Memory.Reserved = p.reservedMemory()
	for _, amounts := range k.Policies.Memory.Reserved {
		for name, n := range amounts {
			if name != corev1.ResourceMemory { // the other flags have no huge pages
				reserve(k.Reserved, name, *resource.NewQuantity(n, resource.BinarySI))
			}
		}
	}
}

func reserve(list corev1.ResourceList, name corev1.ResourceName, q resource.Quantity) {
	sum := q.DeepCopy()
	sum.Add(list[name])
	list[name] = sum
}

func (p *parser) reservation(flag string) corev1.ResourceList {
	list := corev1.ResourceList{}
	for _, s := range p.list(flag) {
		name, text, _ := strings.Cut(s, "=")
		q, err := resource.ParseQuantity(text)
		switch {
		case !slices.Contains(reservable, name):
			p.badf(flag, "unknown resource %q, expected %s", name, strings.Join(reservable, ", "))
		case err != nil || q.Sign() < 0 || name != string(corev1.ResourceCPU) && q.Sign() > 0 && q.CmpInt64(1) < 0: // 100m is not 100M
			p.badf(flag, "invalid quantity in %q; use one like cpu=200m, memory=100Mi or pid=1000", s)
		default:
			reserve(list, corev1.ResourceName(name), q)
		}
	}
	return list
}

// reservedCgroup returns the cgroup that is limited to a flag's reservation, false if there is none.
func (p *parser) reservedCgroup(flag string, list corev1.ResourceList, enforce []string) (kubelet.ReservedCgroup, bool) {
	c := kubelet.ReservedCgroup{Kind: strings.TrimSuffix(flag, "-reserved"), Path: p.String(flag + suffixCgroup), Resources: list}
	all, compressible := slices.Contains(enforce, flag), slices.Contains(enforce, flag+suffixCompressible)
	if compressible {
		c.Resources = corev1.ResourceList{}
		if cpu, ok := list[corev1.ResourceCPU]; ok {
			c.Resources[corev1.ResourceCPU] = cpu
		}
	}
	switch {
	case c.Path != "" && len(p.list(flagReservedCPUs)) > 0:
		p.badf(flagReservedCPUs, "cannot be combined with --%s", flag+suffixCgroup)
	case !all && !compressible:
	case all && compressible:
		p.badf(flagEnforce, "%s cannot be combined with %s", flag, flag+suffixCompressible)
	case c.Path == "":
		p.badf(flagEnforce, "needs --%s, the cgroup to limit", flag+suffixCgroup)
	case len(c.Resources) == 0:
		p.badf(flagEnforce, "--%s has nothing to limit %s to", flag, c.Path)
	default:
		return c, true
	}
	return c, false
}

func (p *parser) reservedCPUs() cpuset.CPUSet {
	text := strings.Join(p.list(flagReservedCPUs), ",")
	// Parse would list all CPUs of a mistyped range.
	huge := slices.ContainsFunc(strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == '-' }), func(n string) bool { return len(n) > 4 })
	if !huge {
		if cpus, err := cpuset.Parse(text); err == nil {
			return cpus
		}
	}
	p.badf(flagReservedCPUs, "invalid list %q; use one like 0-1,8", text)
	return cpuset.New()
}

// reservedMemory reads upstream's syntax, 0:memory=1Gi,hugepages-2Mi=64Mi;1:memory=1Gi, in which a node applies until the next one.
func (p *parser) reservedMemory() map[int]topology.Amounts {
	out, node := map[int]topology.Amounts{}, -1
	for s := range strings.FieldsFuncSeq(strings.Join(p.list(flagReservedMemory), ";"), func(r rune) bool { return r == ';' }) {
		amount := s
		if before, after, ok := strings.Cut(s, ":"); ok {
			id, err := strconv.ParseUint(strings.TrimSpace(before), 10, 16)
			if node, amount = int(id), after; err != nil {
				node = -1
			}
		}
		name, text, _ := strings.Cut(strings.TrimSpace(amount), "=")
		q, err := resource.ParseQuantity(text)
		n := topology.AmountsOf(corev1.ResourceList{corev1.ResourceName(name): q})[corev1.ResourceName(name)]
		switch {
		case node < 0 || err != nil || n <= 0:
			p.badf(flagReservedMemory, "invalid reservation %q; use one like 0:memory=1Gi or 0:hugepages-2Mi=64Mi", s)
		case out[node][corev1.ResourceName(name)] != 0:
			p.badf(flagReservedMemory, "%s is reserved twice on NUMA node %d", name, node)
		case out[node] == nil:
			out[node] = topology.Amounts{corev1.ResourceName(name): n}
		default:
			out[node][corev1.ResourceName(name)] = n
		}
	}
	return out
}
