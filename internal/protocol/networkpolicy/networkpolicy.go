// Package networkpolicy defines what a node must know to enforce network policies, and how it gets that
// from a server.
//
// A node may only read its own pods, but policies select pods on all nodes. So each server offers the
// policies, together with the labels and addresses that they refer to, at Path. While the cluster has no
// policies, there are no objects at all (docs/internals/adr/0039-network-policies.md).
package networkpolicy

import (
	"encoding/json"
	"net/netip"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Path is where a server responds to GET with an Update. The query parameter since is the Version that the
// client has, if any. With wait=true, the body is delayed until something has changed.
const Path = "/skiff/v1/network-policies"

// Update contains the changes since a version.
type Update struct {
	// Version is opaque. Another server does not know it, and responds with all objects.
	Version string `json:"version"`
	// Full means that all objects that are not in Objects are gone.
	Full bool `json:"full,omitempty"`
	// Objects are encoded values of type Object by their opaque keys; null removes one.
	Objects map[string]json.RawMessage `json:"objects"`
}

// Object has exactly one field.
type Object struct {
	Policy    *Policy    `json:"policy,omitempty"`
	Pod       *Pod       `json:"pod,omitempty"`
	Namespace *Namespace `json:"namespace,omitempty"`
	Node      *Node      `json:"node,omitempty"`
}

// Direction is that of a connection, as the pod that a policy applies to sees it.
type Direction int

// The directions index arrays.
const (
	Ingress Direction = iota
	Egress
)

// Directions are both directions.
var Directions = [2]Direction{Ingress, Egress}

func (d Direction) String() string { return [...]string{"ingress", "egress"}[d] }

// Tier determines when a policy is evaluated.
type Tier string

// The tiers, in the order of their evaluation (KEP-2091).
const (
	AdminTier         Tier = "Admin"
	NetworkPolicyTier Tier = "NetworkPolicy"
	BaselineTier      Tier = "Baseline"
)

// Action is what happens to a connection that matches a rule.
type Action string

// Pass skips the remaining rules of the tier.
const (
	Allow Action = "allow"
	Deny  Action = "deny"
	Pass  Action = "pass"
)

// Policy is a NetworkPolicy, or one of the cluster-wide kinds of policy.networking.k8s.io.
type Policy struct {
	Kind      string    `json:"kind"`
	Namespace string    `json:"namespace,omitempty"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid"`

	Tier Tier `json:"tier"`
	// Priority orders the policies of a tier, the lowest first.
	Priority int32 `json:"priority,omitempty"`
	// Subject selects the pods that the policy applies to.
	Subject PodSelector `json:"subject"`
	// Isolates is true for the directions in which the pods only get connections that a NetworkPolicy allows.
	Isolates [2]bool `json:"isolates"`
	// Rules are the rules by direction. The first one that matches applies.
	Rules [2][]Rule `json:"rules"`
}

// Rule matches connections with any of the peers to any of the ports.
type Rule struct {
	Action Action `json:"action"`
	// Peers is empty for all addresses.
	Peers []Peer `json:"peers,omitempty"`
	// Ports is empty for all ports of all protocols.
	Ports []Port `json:"ports,omitempty"`
}

// Peer selects the other end of a connection. It has one of Pods, Nodes and CIDR.
type Peer struct {
	Pods   *PodSelector          `json:"pods,omitempty"`
	Nodes  *metav1.LabelSelector `json:"nodes,omitempty"`
	CIDR   netip.Prefix          `json:"cidr,omitzero"`
	Except []netip.Prefix        `json:"except,omitempty"`
}

// PodSelector selects pods. Empty fields select everything.
type PodSelector struct {
	Namespace  string               `json:"namespace,omitempty"`
	Namespaces metav1.LabelSelector `json:"namespaces,omitzero"`
	Pods       metav1.LabelSelector `json:"pods,omitzero"`
}

// Port is a range of destination ports, or the name of a port of the destination pod.
type Port struct {
	// Protocol is the IANA number. For a name, 0 means any.
	Protocol uint8  `json:"protocol,omitempty"`
	First    uint16 `json:"first,omitempty"`
	Last     uint16 `json:"last,omitempty"`
	Name     string `json:"name,omitempty"`
}

// Namespace has the labels of a namespace.
type Namespace struct {
	Name   string            `json:"name"`
	Labels map[string]string `json:"labels,omitempty"`
}

// Node has the labels and addresses of a node.
type Node struct {
	Name   string            `json:"name"`
	Labels map[string]string `json:"labels,omitempty"`
	IPs    []netip.Addr      `json:"ips,omitempty"`
}
