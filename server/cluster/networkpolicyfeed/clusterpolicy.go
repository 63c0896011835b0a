package networkpolicyfeed

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/kube/informers"
	"skiff/internal/protocol/networkpolicy"
)

const clusterPolicyGroup = "policy.networking.k8s.io"

// clusterPolicyKinds are the kinds of cluster-wide policies by resource. ClusterNetworkPolicy succeeds the other two.
var clusterPolicyKinds = map[string]string{
	"adminnetworkpolicies":         "AdminNetworkPolicy",
	"baselineadminnetworkpolicies": "BaselineAdminNetworkPolicy",
	"clusternetworkpolicies":       "ClusterNetworkPolicy",
}

// addClusterPolicies adds a source for each of these kinds that has got its definition.
func (f *Feed) addClusterPolicies(ctx context.Context, running *sync.WaitGroup) {
	for resource, kind := range clusterPolicyKinds {
		if slices.ContainsFunc(f.policies, func(s *source) bool { return s.prefix == resource }) {
			continue
		}
		r := schema.GroupResource{Group: clusterPolicyGroup, Resource: resource}
		if version, err := f.cfg.Definitions.ServedVersion(ctx, r); version == "" && err == nil { // an informer retries after errors
			continue
		}
		informer := informers.NewCustom[clusterPolicy](f.cfg.Dynamic, f.cfg.Definitions, r)
		running.Go(func() { informer.RunWithContext(ctx) })
		f.policies = append(f.policies, &source{
			prefix: resource, informer: informer,
			convert: func(obj any) (networkpolicy.Object, bool) {
				c := obj.(*clusterPolicy)
				return c.convert(kind, func(message string) {
					f.cfg.Events.Event(&corev1.ObjectReference{APIVersion: c.APIVersion, Kind: kind, Name: c.Name, UID: c.UID}, corev1.EventTypeWarning, "InvalidRule", message)
				})
			},
		})
	}
}

// clusterPolicy has the fields of all kinds and versions in sigs.k8s.io/network-policy-api, which only differ in a few names.
type clusterPolicy struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Tier     networkpolicy.Tier `json:"tier"`
		Priority int32              `json:"priority"`
		Subject  clusterPeer        `json:"subject"`
		Ingress  []clusterRule      `json:"ingress"`
		Egress   []clusterRule      `json:"egress"`
	} `json:"spec"`
}

type clusterRule struct {
	Action    string            `json:"action"`
	From      []clusterPeer     `json:"from"`
	To        []clusterPeer     `json:"to"`
	Ports     []adminPort       `json:"ports"`
	Protocols []clusterProtocol `json:"protocols"`
}

type clusterPeer struct {
	Namespaces *metav1.LabelSelector `json:"namespaces"`
	Pods       *struct {
		NamespaceSelector metav1.LabelSelector `json:"namespaceSelector"`
		PodSelector       metav1.LabelSelector `json:"podSelector"`
	} `json:"pods"`
	Nodes    *metav1.LabelSelector `json:"nodes"`
	Networks []string              `json:"networks"`
}

type portRange struct {
	Protocol corev1.Protocol `json:"protocol"`
	Port     int32           `json:"port"`
	Start    int32           `json:"start"`
	End      int32           `json:"end"`
}

type adminPort struct {
	PortNumber *portRange `json:"portNumber"`
	PortRange  *portRange `json:"portRange"`
	NamedPort  string     `json:"namedPort"`
}

type clusterProtocol struct {
	TCP       *clusterPort `json:"tcp"`
	UDP       *clusterPort `json:"udp"`
	SCTP      *clusterPort `json:"sctp"`
	NamedPort string       `json:"destinationNamedPort"`
}

type clusterPort struct {
	DestinationPort *struct {
		Number int32      `json:"number"`
		Range  *portRange `json:"range"`
	} `json:"destinationPort"`
}

func (c *clusterPolicy) convert(kind string, warn func(message string)) (networkpolicy.Object, bool) {
	subject := c.Spec.Subject.pods()
	if subject == nil || !isValid(&subject.Namespaces) || !isValid(&subject.Pods) {
		warn("The policy has no effect, because its subject is not a valid selector")
		return networkpolicy.Object{}, false
	}
	p := &networkpolicy.Policy{Kind: kind, Name: c.Name, UID: c.UID, Tier: networkpolicy.AdminTier, Priority: c.Spec.Priority, Subject: *subject}
	if c.Spec.Tier == networkpolicy.BaselineTier {
		p.Tier = networkpolicy.BaselineTier
	}
	if kind == "BaselineAdminNetworkPolicy" { // it has no priority, and is the last resort
		p.Tier, p.Priority = networkpolicy.BaselineTier, math.MaxInt32
	}
	for d, rules := range [2][]clusterRule{networkpolicy.Ingress: c.Spec.Ingress, networkpolicy.Egress: c.Spec.Egress} {
		for i, r := range rules {
			// The API requires failing closed for what is not understood.
			rule, understood := r.convert()
			problem := fmt.Sprintf("spec.%s[%d] has an invalid or unsupported peer or port (protocols are TCP, UDP and SCTP), so it ", networkpolicy.Direction(d), i)
			switch {
			case understood:
				p.Rules[d] = append(p.Rules[d], rule)
			case rule.Action == networkpolicy.Allow:
				warn(problem + "has no effect")
			default:
				warn(problem + "denies all connections")
				p.Rules[d] = append(p.Rules[d], networkpolicy.Rule{Action: networkpolicy.Deny})
			}
		}
	}
	return networkpolicy.Object{Policy: p}, true
}

// convert reports whether it has understood all peers and ports. It does not know domain names.
func (r *clusterRule) convert() (networkpolicy.Rule, bool) {
	rule := networkpolicy.Rule{Action: networkpolicy.Deny}
	switch r.Action {
	case "Allow", "Accept":
		rule.Action = networkpolicy.Allow
	case "Pass":
		rule.Action = networkpolicy.Pass
	}
	understood := len(r.From)+len(r.To) > 0
	for _, peer := range slices.Concat(r.From, r.To) {
		peers := peer.convert()
		rule.Peers, understood = append(rule.Peers, peers...), understood && len(peers) > 0
	}
	for _, port := range r.Ports {
		rule.Ports = append(rule.Ports, port.convert())
	}
	for _, protocol := range r.Protocols {
		rule.Ports = append(rule.Ports, protocol.convert())
	}
	return rule, understood && !slices.Contains(rule.Ports, networkpolicy.Port{})
}

// pods returns nil if the peer selects no pods.
func (p *clusterPeer) pods() *networkpolicy.PodSelector {
	switch {
	case p.Namespaces != nil:
		return &networkpolicy.PodSelector{Namespaces: *p.Namespaces}
	case p.Pods != nil:
		return &networkpolicy.PodSelector{Namespaces: p.Pods.NamespaceSelector, Pods: p.Pods.PodSelector}
	}
	return nil
}

// convert returns nothing for a peer that it does not understand.
func (p *clusterPeer) convert() (peers []networkpolicy.Peer) {
	if pods := p.pods(); pods != nil && isValid(&pods.Namespaces) && isValid(&pods.Pods) {
		return []networkpolicy.Peer{{Pods: pods}}
	}
	if p.Nodes != nil && isValid(p.Nodes) {
		return []networkpolicy.Peer{{Nodes: p.Nodes}}
	}
	for _, cidr := range p.Networks {
		if peers = append(peers, networkpolicy.Peer{CIDR: parseCIDR(cidr)}); !peers[len(peers)-1].CIDR.IsValid() {
			return nil
		}
	}
	return peers
}

// isValid checks what the schemas of the definitions do not.
func isValid(s *metav1.LabelSelector) bool {
	_, err := metav1.LabelSelectorAsSelector(s)
	return err == nil
}

// convert returns the zero Port for one that it does not understand.
func (p adminPort) convert() networkpolicy.Port {
	switch {
	case p.PortNumber != nil:
		return numericPort(p.PortNumber.Protocol, p.PortNumber.Port, p.PortNumber.Port)
	case p.PortRange != nil:
		return numericPort(p.PortRange.Protocol, p.PortRange.Start, p.PortRange.End)
	}
	return networkpolicy.Port{Name: p.NamedPort}
}

// convert returns the zero Port for one that it does not understand.
func (p clusterProtocol) convert() networkpolicy.Port {
	for protocol, port := range map[corev1.Protocol]*clusterPort{corev1.ProtocolTCP: p.TCP, corev1.ProtocolUDP: p.UDP, corev1.ProtocolSCTP: p.SCTP} {
		switch {
		case port == nil:
		case port.DestinationPort == nil:
			return numericPort(protocol, 0, math.MaxUint16)
		case port.DestinationPort.Range != nil:
			return numericPort(protocol, port.DestinationPort.Range.Start, port.DestinationPort.Range.End)
		default:
			return numericPort(protocol, port.DestinationPort.Number, port.DestinationPort.Number)
		}
	}
	return networkpolicy.Port{Name: p.NamedPort}
}

func numericPort(protocol corev1.Protocol, first, last int32) networkpolicy.Port {
	known := []corev1.Protocol{"", corev1.ProtocolTCP, corev1.ProtocolUDP, corev1.ProtocolSCTP}
	if first < 0 || first > last || last > math.MaxUint16 || !slices.Contains(known, protocol) {
		return networkpolicy.Port{}
	}
	return networkpolicy.Port{Protocol: networkpolicy.Protocol(protocol), First: uint16(first), Last: uint16(last)}
}
