// Package denyserviceexternalips implements the admission plugin DenyServiceExternalIPs. Without
// it, anybody who may create a Service could divert the cluster's traffic for any address
// (CVE-2020-8554). Administrators can allow address ranges.
package denyserviceexternalips

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/kube/grant"
	"skiff/server/admission"
)

// Plugin is the admission plugin DenyServiceExternalIPs.
type Plugin struct {
	// Allowed are the ranges that Services may use.
	Allowed []netip.Prefix
	// Services lists the existing Services; nil disables the check for conflicts between them.
	Services corelisters.ServiceLister
}

// Name implements admission.Plugin.
func (*Plugin) Name() string { return "DenyServiceExternalIPs" }

var errDenied = errors.New("Use of external IPs is denied by admission control") //nolint:staticcheck // upstream's text

// Validate implements admission.Validator. It accepts addresses that the Service already has.
func (p *Plugin) Validate(_ context.Context, a *admission.Attributes) error {
	svc, ok := a.Object.(*corev1.Service)
	if !ok || !a.Is("", "services", "") || a.Operation != admission.Create && a.Operation != admission.Update {
		return nil
	}
	before, _ := a.OldObject.(*corev1.Service)
	for _, ip := range svc.Spec.ExternalIPs {
		if before != nil && slices.Contains(before.Spec.ExternalIPs, ip) {
			continue
		}
		addr, err := netip.ParseAddr(ip)
		if err != nil || !slices.ContainsFunc(p.Allowed, func(r netip.Prefix) bool { return r.Contains(addr) }) {
			return a.Forbidden(errDenied)
		}
		if err := p.free(svc, addr); err != nil {
			return a.Forbidden(err)
		}
	}
	return nil
}

// free returns an error if another Service uses the same address with one of the same ports.
func (p *Plugin) free(svc *corev1.Service, addr netip.Addr) error {
	if p.Services == nil {
		return nil
	}
	all, err := p.Services.List(labels.Everything())
	if err != nil {
		return err
	}
	for _, other := range all {
		if other.Namespace == svc.Namespace && other.Name == svc.Name || !has(other, addr) {
			continue
		}
		for _, port := range svc.Spec.Ports {
			if slices.ContainsFunc(other.Spec.Ports, func(o corev1.ServicePort) bool { return o.Port == port.Port && o.Protocol == port.Protocol }) {
				return fmt.Errorf("another service already uses port %d/%s on the external IP %s", port.Port, port.Protocol, addr)
			}
		}
	}
	return nil
}

// has reports whether a Service has an external address.
func has(svc *corev1.Service, addr netip.Addr) bool {
	is := func(ip string) bool { a, err := netip.ParseAddr(ip); return err == nil && a == addr }
	return slices.ContainsFunc(svc.Spec.ExternalIPs, is) ||
		slices.ContainsFunc(svc.Status.LoadBalancer.Ingress, func(i corev1.LoadBalancerIngress) bool {
			a, granted := grant.Address(&i)
			return granted && a == addr
		})
}
