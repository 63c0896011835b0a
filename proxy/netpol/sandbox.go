package netpol

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/protocol/networkpolicy"
)

// Sandbox is the network namespace of a pod.
type Sandbox struct {
	ID              string
	Namespace, Name string
	UID             types.UID
	// Labels are those that the pod had when the sandbox was created. They are for pods that the API does not have.
	Labels map[string]string
	IPs    []netip.Addr
}

// sandbox has the last known properties of its pod. A pod that was deleted with force keeps them, and so its
// policies, for as long as it runs.
type sandbox struct {
	id  string
	pod *networkpolicy.Pod
}

// Protect returns when the policies for a sandbox are in force. It returns an error if some apply and cannot be enforced.
func (e *Enforcer) Protect(ctx context.Context, s Sandbox) error {
	if err := e.feed.awaitCurrent(ctx); err != nil {
		return fmt.Errorf("wait for the cluster's network policies: %w", err)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if !slices.ContainsFunc(e.sandboxes, func(known *sandbox) bool { return known.id == s.ID }) {
		e.add(s)
		e.sync()
	}
	if err := e.ctx.Err(); err != nil {
		return err
	}
	for _, ip := range s.IPs {
		if e.err != nil && (e.rules[networkpolicy.Ingress][ip] != nil || e.rules[networkpolicy.Egress][ip] != nil) {
			return fmt.Errorf("enforce the pod's network policies: %w", e.err)
		}
	}
	return nil
}

// Release forgets a sandbox that no longer has its addresses.
func (e *Enforcer) Release(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.remove(func(s *sandbox) bool { return s.id == id }) {
		e.sync()
	}
}

// add adds a sandbox, and removes those that had its addresses.
func (e *Enforcer) add(s Sandbox) {
	e.remove(func(old *sandbox) bool {
		return slices.ContainsFunc(old.pod.IPs, func(ip netip.Addr) bool { return slices.Contains(s.IPs, ip) })
	})
	added := &sandbox{id: s.ID, pod: &networkpolicy.Pod{Namespace: s.Namespace, Name: s.Name, UID: s.UID, Labels: s.Labels, IPs: s.IPs}}
	e.sandboxes = append(e.sandboxes, added)
	if pod, err := e.cfg.Pods.Pods(s.Namespace).Get(s.Name); err == nil {
		added.update(networkpolicy.PodOf(pod))
	}
	// The feed will report any later change, which the informer would not.
	for _, pod := range e.ownPods {
		added.update(pod)
	}
	e.publish(added)
}

func (e *Enforcer) remove(match func(*sandbox) bool) (found bool) {
	e.sandboxes = slices.DeleteFunc(e.sandboxes, func(s *sandbox) bool {
		if !match(s) {
			return false
		}
		e.classifier.Set(s.key(), networkpolicy.Object{})
		found = true
		return true
	})
	return found
}

// relabel updates the sandboxes of a pod.
func (e *Enforcer) relabel(pod *networkpolicy.Pod) {
	for _, s := range e.sandboxes {
		if s.update(pod) {
			e.publish(s)
		}
	}
}

// publish lets policies select the sandbox as a peer.
func (e *Enforcer) publish(s *sandbox) { e.classifier.Set(s.key(), networkpolicy.Object{Pod: s.pod}) }

func (s *sandbox) key() string { return "sandboxes/" + s.id }

// update copies the labels and ports of a pod, if that is the sandbox's.
func (s *sandbox) update(from *networkpolicy.Pod) bool {
	if from.UID != s.pod.UID || from.Namespace != s.pod.Namespace || from.Name != s.pod.Name {
		return false
	}
	pod := *s.pod
	pod.Labels, pod.Ports = from.Labels, from.Ports
	s.pod = &pod
	return true
}
