package loadbalancer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/grant"
	"skiff/proxy/service"
)

// The reasons of the condition and of events. Those about ports are also errors in the status of ports.
const (
	reasonAssigned       = "AddressAssigned"
	reasonNoNodes        = "NoNodes"
	reasonInvalidRequest = "InvalidAddressRequest"
	reasonAddressInUse   = "AddressInUse"
	reasonPoolExhausted  = "PoolExhausted"
	reasonPortConflict   = "PortConflict"
	reasonPortInUse      = "PortInUse"
	reasonPortReserved   = "PortReserved"
)

// balancer is the load balancer of one service, while it is being planned.
type balancer struct {
	svc *corev1.Service
	request
	// addresses are those that it gets from its pool.
	addresses []netip.Addr
	ingress   []corev1.LoadBalancerIngress
	problems  []problem
	// kept are the ports of the nodes that stay with it while it has no address.
	kept []corev1.ServicePort
}

// problem is a reason why a service does not get all that it asks for.
type problem struct{ reason, message string }

// maxProblems is the maximum number of problems in a condition and its event.
const maxProblems = 5

func (b *balancer) complain(reason, format string, args ...any) {
	if len(b.problems) == maxProblems {
		return
	}
	if p := (problem{reason, fmt.Sprintf(format, args...)}); !slices.Contains(b.problems, p) {
		b.problems = append(b.problems, p)
	}
}

// describe names another service without revealing the names in other namespaces.
func (b *balancer) describe(other *corev1.Service) string {
	if other.Namespace != b.svc.Namespace {
		return "a service in another namespace"
	}
	return "the service " + other.Name
}

// newIngress returns the status of an address, and the number of its ports that work. refusal returns
// the reason why a port does not, or "".
func (b *balancer) newIngress(a netip.Addr, refusal func(service.Port) string) (ingress corev1.LoadBalancerIngress, working int) {
	ingress = corev1.LoadBalancerIngress{IP: a.String(), IPMode: new(corev1.LoadBalancerIPModeVIP)}
	for _, p := range b.svc.Spec.Ports {
		status := corev1.PortStatus{Port: p.Port, Protocol: p.Protocol}
		if reason := refusal(service.PortOf(p.Protocol, p.Port)); reason != "" {
			status.Error = new("skiff.io/" + reason)
		} else {
			working++
		}
		ingress.Ports = append(ingress.Ports, status)
	}
	return ingress, working
}

// status returns the status that the service should have.
func (b *balancer) status(now time.Time) *corev1.ServiceStatus {
	status, c, old := withoutBalancer(b.svc), b.condition(), conditionOf(b.svc)
	status.LoadBalancer.Ingress = b.ingress
	// The time also tells who has had a shared address for longest.
	moved := b.pool != nodesPool && !slices.Equal(addressesOf(status), addressesOf(&b.svc.Status))
	c.LastTransitionTime = old.LastTransitionTime
	if old.Type != c.Type || old.Status != c.Status || moved {
		c.LastTransitionTime = metav1.NewTime(now)
	}
	// Its position stays, or two controllers with conditions would keep rewriting the list.
	at := slices.IndexFunc(b.svc.Status.Conditions, isOurs)
	if at < 0 {
		at = len(status.Conditions)
	}
	status.Conditions = slices.Insert(status.Conditions, at, c)
	return status
}

func (b *balancer) condition() metav1.Condition {
	c := metav1.Condition{Type: string(service.PoolAddresses), Status: metav1.ConditionFalse, Reason: reasonAssigned}
	if b.pool == nodesPool {
		c.Type = string(service.NodeAddresses)
	}
	if len(b.ingress) > 0 {
		c.Status = metav1.ConditionTrue
	}
	var messages []string
	for _, p := range b.problems {
		messages = append(messages, p.message)
	}
	if len(messages) > 0 {
		c.Reason, c.Message = b.problems[0].reason, grant.Keeping(strings.Join(messages, "; "), b.kept)
	}
	return c
}

func isOurs(c metav1.Condition) bool {
	return c.Type == string(service.NodeAddresses) || c.Type == string(service.PoolAddresses)
}

// conditionOf returns the controller's condition of a service, an empty one if it has none.
func conditionOf(svc *corev1.Service) metav1.Condition {
	if c := meta.FindStatusCondition(svc.Status.Conditions, string(service.SourceOf(svc))); c != nil {
		return *c
	}
	return metav1.Condition{}
}

// withoutBalancer returns a service's status without what the controller has written.
func withoutBalancer(svc *corev1.Service) *corev1.ServiceStatus {
	return &corev1.ServiceStatus{Conditions: slices.DeleteFunc(slices.Clone(svc.Status.Conditions), isOurs)}
}
