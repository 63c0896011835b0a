package kubelet

import (
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/moby/sys/userns"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/version"
)

// nodeStatusManager registers the node and keeps the status of its Node object up to date.
type nodeStatusManager struct {
	cfg    Config
	deps   Deps
	log    *slog.Logger
	server serverState
	events *events
	// trigger starts a sync.
	trigger chan struct{}

	// Sources of the status.
	node      *nodeObject
	ips       *atomic.Pointer[[]netip.Addr]
	resources *nodeResources
	runtime   *runtimeMonitor
	images    *nodeImages
	podCIDRs  podCIDRs

	// ipsChanged is called after the node's addresses have changed.
	ipsChanged func()
	// recovered, if not nil, is called when the status is written after failures.
	recovered func()
	// volumesInUse returns the volumes that must not be detached from the node. It may be nil.
	volumesInUse func() []corev1.UniqueVolumeName
	// addDevices adds the devices of device plugins to the node's resources, whose capacity in the API is
	// known. It may be nil.
	addDevices func(known, capacity, allocatable corev1.ResourceList)
	// shuttingDown makes the node NotReady.
	shuttingDown atomic.Bool
	// newBox is true until the status is written for the first time with a new data directory. If the node
	// exists already, its devices were those of another box.
	newBox bool
	// pressure returns the pressure conditions that are true. It may be nil.
	pressure func() []corev1.NodeConditionType
}

// newNode returns the Node object for registration.
func (m *nodeStatusManager) newNode() *corev1.Node {
	labels := m.defaultLabels()
	maps.Copy(labels, m.cfg.Labels)
	n := &corev1.Node{
		Name: m.cfg.NodeName, Labels: labels, Annotations: map[string]string{
			"volumes.kubernetes.io/controller-managed-attach-detach": "true",
		},
		Spec: corev1.NodeSpec{Taints: slices.Clone(m.cfg.Taints)},
	}
	m.taintForCloud(n)
	m.annotateForCloud(n)
	m.setStatus(n)
	return n
}

// defaultLabels returns the labels that every node has.
func (m *nodeStatusManager) defaultLabels() map[string]string {
	return map[string]string{
		corev1.LabelHostname:      m.cfg.NodeName,
		corev1.LabelOSStable:      runtime.GOOS,
		corev1.LabelArchStable:    runtime.GOARCH,
		"beta.kubernetes.io/os":   runtime.GOOS,
		"beta.kubernetes.io/arch": runtime.GOARCH,
	}
}

// setStatus updates n's status. Conditions that have not changed keep their transition times.
func (m *nodeStatusManager) setStatus(n *corev1.Node) {
	s := &n.Status
	if !m.cloudHasAddresses(n) {
		s.Addresses = m.addresses()
	}
	known := s.Capacity
	s.Capacity, s.Allocatable = m.resources.capacity(), m.resources.allocatable()
	if m.newBox {
		known = withoutAmounts(known)
	}
	keepExtendedResources(known, s.Capacity, s.Allocatable)
	if m.addDevices != nil {
		m.addDevices(known, s.Capacity, s.Allocatable)
	}
	s.DaemonEndpoints.KubeletEndpoint.Port = int32(max(m.cfg.Port, 0))
	machine, bootID := &m.resources.machine, s.NodeInfo.BootID
	nested := userns.RunningInUserNS()
	s.NodeInfo = corev1.NodeSystemInfo{
		MachineID: machine.machineID, SystemUUID: machine.uuid, BootID: machine.bootID,
		KernelVersion: machine.kernel, OSImage: machine.osImage, OperatingSystem: runtime.GOOS, Architecture: runtime.GOARCH,
		ContainerRuntimeVersion: m.runtime.name + "://" + strings.TrimPrefix(*m.runtime.version.Load(), "v"), KubeletVersion: version.Kubernetes,
		RunningInUserNamespace: &nested,
	}
	if machine.swap > 0 {
		s.NodeInfo.Swap = &corev1.NodeSwapStatus{Capacity: &machine.swap}
	}
	if bootID != "" && bootID != machine.bootID {
		m.events.node(corev1.EventTypeWarning, "Rebooted", "Node "+m.cfg.NodeName+" has been rebooted, boot id: "+machine.bootID)
	}
	s.Features, s.RuntimeHandlers = m.runtime.status().features, m.runtime.status().handlers
	s.DeclaredFeatures = declaredFeatures()
	s.Images = m.images.get()
	if m.volumesInUse != nil {
		s.VolumesInUse = m.volumesInUse()
	}
	m.setConditions(n)
}

// keepExtendedResources preserves extended resources, such as example.com/dongle, that an
// administrator or another program has added to the node's capacity. All of them are allocatable.
func keepExtendedResources(known, capacity, allocatable corev1.ResourceList) {
	for name, amount := range known {
		if _, own := capacity[name]; !own && strings.Contains(string(name), "/") {
			capacity[name], allocatable[name] = amount, amount
		}
	}
}

func withoutAmounts(list corev1.ResourceList) corev1.ResourceList {
	out := corev1.ResourceList{}
	for name := range list {
		out[name] = *resource.NewQuantity(0, resource.DecimalSI)
	}
	return out
}

func (m *nodeStatusManager) addresses() []corev1.NodeAddress {
	var out []corev1.NodeAddress
	for _, ip := range *m.ips.Load() {
		out = append(out, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: ip.String()})
	}
	return append(out, corev1.NodeAddress{Type: corev1.NodeHostName, Address: m.cfg.NodeName})
}

// pressures are the conditions that are true while the node lacks something, with their texts for both states.
var pressures = []struct {
	condition corev1.NodeConditionType
	no, yes   corev1.NodeCondition
}{
	{
		corev1.NodeMemoryPressure,
		corev1.NodeCondition{Reason: "KubeletHasSufficientMemory", Message: "kubelet has sufficient memory available"},
		corev1.NodeCondition{Reason: "KubeletHasInsufficientMemory", Message: "kubelet has insufficient memory available"},
	},
	{
		corev1.NodeDiskPressure,
		corev1.NodeCondition{Reason: "KubeletHasNoDiskPressure", Message: "kubelet has no disk pressure"},
		corev1.NodeCondition{Reason: "KubeletHasDiskPressure", Message: "kubelet has disk pressure"},
	},
	{
		corev1.NodePIDPressure,
		corev1.NodeCondition{Reason: "KubeletHasSufficientPID", Message: "kubelet has sufficient PID available"},
		corev1.NodeCondition{Reason: "KubeletHasInsufficientPID", Message: "kubelet has insufficient PID available"},
	},
}

// setConditions sets the four conditions. Like upstream, it sets Ready last.
func (m *nodeStatusManager) setConditions(n *corev1.Node) {
	var lacks []corev1.NodeConditionType
	if m.pressure != nil {
		lacks = m.pressure()
	}
	for _, p := range pressures {
		c := p.no
		c.Status = corev1.ConditionFalse
		if slices.Contains(lacks, p.condition) {
			c = p.yes
			c.Status = corev1.ConditionTrue
		}
		c.Type = p.condition
		m.setCondition(n, c)
	}
	m.setCondition(n, m.readyCondition())
}

// conditionEvents are the reasons of the events for a condition that becomes true or false.
var conditionEvents = map[corev1.NodeConditionType][2]string{
	corev1.NodeMemoryPressure: {"NodeHasInsufficientMemory", "NodeHasSufficientMemory"},
	corev1.NodeDiskPressure:   {"NodeHasDiskPressure", "NodeHasNoDiskPressure"},
	corev1.NodePIDPressure:    {"NodeHasInsufficientPID", "NodeHasSufficientPID"},
	corev1.NodeReady:          {"NodeReady", "NodeNotReady"},
}

func (m *nodeStatusManager) setCondition(n *corev1.Node, c corev1.NodeCondition) {
	now := metav1.Now().Rfc3339Copy()
	c.LastHeartbeatTime, c.LastTransitionTime = now, now
	reason := conditionEvents[c.Type][1]
	if c.Status == corev1.ConditionTrue {
		reason = conditionEvents[c.Type][0]
	}
	for i := range n.Status.Conditions {
		old := &n.Status.Conditions[i]
		if old.Type != c.Type {
			continue
		}
		if old.Status == c.Status {
			c.LastTransitionTime = old.LastTransitionTime
		} else {
			m.events.nodeStatus(reason)
		}
		*old = c
		return
	}
	n.Status.Conditions = append(n.Status.Conditions, c)
	if c.Type != corev1.NodeReady {
		m.events.nodeStatus(reason)
	}
}

// readyCondition returns the Ready condition, which is true if pods can be started.
func (m *nodeStatusManager) readyCondition() corev1.NodeCondition {
	s := m.runtime.status()
	err := errors.Join(s.down, s.network, m.podCIDRs.lastError())
	reason := "KubeletNotReady"
	if m.shuttingDown.Load() {
		err = errShuttingDown
	} else if s.hasWorked {
		reason = nodeutil.ReasonCannotStartPods
	}
	if err != nil {
		return corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionFalse, Reason: reason, Message: strings.ReplaceAll(err.Error(), "\n", ", ")}
	}
	return corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionTrue, Reason: "KubeletReady", Message: "kubelet is posting ready status"}
}
