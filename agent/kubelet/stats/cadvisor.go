package stats

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/cgroup"
)

// member is a cgroup in /metrics/cadvisor: a container, a sandbox, a pod, all pods of a QoS class, or the
// whole node.
type member struct {
	// labels are those that all metrics have.
	labels string
	at     int64
	usage  *cgroup.Usage
	// processes are those of the cgroup itself.
	processes *processStats
	// links are only known for sandboxes and the whole node, disks only for the node.
	links []link
	disks []disk
}

// Machine identifies the machine in the metrics machine_*.
type Machine struct {
	MachineID, SystemUUID, BootID string
	// Kernel is the version of the kernel, OS the name of the operating system.
	Kernel, OS string
	// CPUs are logical. Cores and Sockets are 0 if they are unknown.
	CPUs, Cores, Sockets int
	// Memory and Swap are in bytes.
	Memory, Swap uint64
}

// networkPrefix starts the names of the metrics of network interfaces.
const networkPrefix = "container_network_"

// Cadvisor writes the metrics of containers that dashboards use, with cAdvisor's names, labels and
// meanings.
func (c *Collector) Cadvisor(w io.Writer) error {
	if c.Cgroups == nil {
		return errNoCgroups
	}
	r := c.Cgroups.Reader()
	defer r.Close()
	members, err := c.parents(r)
	if err != nil {
		return err
	}
	pods, err := c.readPods(r, true)
	if err != nil {
		return err
	}
	var networks []member
	for i := range pods {
		members = append(members, c.members(&pods[i])...)
		if pods[i].sandbox == nil {
			networks = append(networks, c.networkOf(&pods[i]))
		}
	}
	c.settings.remember(pods)
	t := &text{Writer: bufio.NewWriterSize(w, 32<<10)}
	devices := &deviceNames{}
	for _, f := range families {
		t.family(f.name, f.help, f.kind)
		for i := range members {
			f.write(t, f.name, &members[i])
		}
		for i := 0; i < len(networks) && strings.HasPrefix(f.name, networkPrefix); i++ {
			f.write(t, f.name, &networks[i])
		}
	}
	for _, f := range diskFamilies {
		t.family(f.name, f.help, f.kind())
		for i := range members {
			f.write(t, &members[i], devices)
		}
	}
	t.family(deviceUsage, "Bytes read from and written to each disk.", counter)
	for i := range members {
		members[i].deviceUsage(t, devices)
	}
	c.machine(t)
	return t.Flush()
}

// labels returns the labels that all metrics of a cgroup have.
func labels(path string, c Container, p *corev1.Pod) string {
	namespace, pod := "", ""
	if p != nil {
		namespace, pod = p.Namespace, p.Name
	}
	return label("container", c.Name) + "," + label("id", path) + "," + label("image", c.Image) + "," + label("name", c.ID) + "," +
		label("namespace", namespace) + "," + label("pod", pod)
}

// parents returns the cgroups above those of the pods.
func (c *Collector) parents(r *cgroup.Reader) ([]member, error) {
	var all []member
	for _, path := range append([]string{"/"}, c.Cgroups.QOSPaths()...) {
		u := measured{}
		if err := u.readFrom(r, path, true); errors.Is(err, fs.ErrNotExist) {
			continue // there was never a pod
		} else if err != nil {
			return nil, err
		}
		u.usage.Created = c.Cgroups.Created(path)
		m := u.member(Container{}, nil, c.inspect(&u, 0))
		if path == "/" {
			_, u.usage.Created, _ = processorTime()
			u.usage.Limits.Memory, u.usage.Limits.Swap = c.Machine.Memory, c.Machine.Swap
			m.links, m.disks = links("self"), mountedDisks()
			m.processes.openFiles = openFilesLimit("1")
		}
		all = append(all, m)
	}
	return all, nil
}

// members returns the pod's cgroup, its sandbox with the network, and its containers.
func (c *Collector) members(p *podUsage) []member {
	all := []member{p.member(Container{}, p.Object, &processStats{})} // all processes are in containers
	if s := p.sandbox; s != nil {
		m := s.member(s.Container, p.Object, c.inspect(&s.measured, maxChecked))
		if m.links = links(m.processes.first); m.processes.first == "" {
			m.links = c.podLinks(p)
		}
		all = append(all, m)
	}
	for i := range p.containers {
		one := &p.containers[i]
		all = append(all, one.member(one.Container, p.Object, c.inspect(&one.measured, maxChecked)))
	}
	return all
}

// networkOf returns a sandbox without a cgroup, which only has the metrics of the network. It has the
// labels of a pause container, because dashboards select these. Call it after members.
func (c *Collector) networkOf(p *podUsage) member {
	m := member{labels: labels(p.path+"/"+p.Sandbox, Container{ID: p.Sandbox, Image: c.SandboxImage}, p.Object), at: milliseconds(p.usage.At)}
	if len(p.containers) > 0 {
		m.links = links(p.containers[0].processes.first)
	}
	return m
}

func (u *measured) member(c Container, p *corev1.Pod, processes *processStats) member {
	return member{labels: labels(u.path, c, p), at: milliseconds(u.usage.At), usage: u.usage, processes: processes}
}

func (c *Collector) machine(t *text) {
	id := label("boot_id", c.Machine.BootID) + "," + label("machine_id", c.Machine.MachineID) + "," + label("system_uuid", c.Machine.SystemUUID)
	now := milliseconds(time.Now())
	for _, m := range []struct {
		name, help string
		value      float64
	}{
		{"machine_cpu_cores", "Number of logical CPU cores.", float64(c.Machine.CPUs)},
		{"machine_cpu_physical_cores", "Number of physical CPU cores.", float64(c.Machine.Cores)},
		{"machine_cpu_sockets", "Number of CPU sockets.", float64(c.Machine.Sockets)},
		{"machine_memory_bytes", "Memory of the machine in bytes.", float64(c.Machine.Memory)},
		{"machine_swap_bytes", "Swap space of the machine in bytes.", float64(c.Machine.Swap)},
	} {
		t.family(m.name, m.help, gauge)
		t.sample(m.name, id, "", m.value, now)
	}
	t.family("cadvisor_version_info", "The versions of the kernel and the operating system. The value is always 1.", gauge)
	t.sample("cadvisor_version_info", `cadvisorRevision="",cadvisorVersion="",dockerVersion="",`+label("kernelVersion", c.Machine.Kernel)+","+label("osVersion", c.Machine.OS), "", 1, 0)
	t.family("machine_scrape_error", "1 if the machine could not be inspected, 0 otherwise.", gauge)
	t.sample("machine_scrape_error", "", "", 0, 0)
	t.family("container_scrape_error", "1 if the containers could not be inspected, 0 otherwise.", gauge)
	t.sample("container_scrape_error", "", "", 0, 0)
}

const deviceUsage = "container_blkio_device_usage_total"

func (m *member) deviceUsage(t *text, names *deviceNames) {
	for _, io := range m.usage.IO {
		device := label("device", names.of(io.Major, io.Minor)) + "," + label("major", strconv.Itoa(int(io.Major))) + "," + label("minor", strconv.Itoa(int(io.Minor)))
		t.sample(deviceUsage, m.labels, device+`,operation="Read"`, float64(io.ReadBytes), m.at)
		t.sample(deviceUsage, m.labels, device+`,operation="Write"`, float64(io.WriteBytes), m.at)
	}
}
