package core

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"

	"skiff/internal/kube/identity"
	"skiff/server/registry"
)

// cidrReader lists ServiceCIDRs.
type cidrReader []registry.Object

func (cidrReader) Exists(context.Context, string) (bool, error) { return false, nil }

func (r cidrReader) List(context.Context, schema.GroupResource, string) ([]registry.Object, error) {
	return r, nil
}

func addedRange(ready metav1.ConditionStatus, deleted *metav1.Time, cidrs ...string) registry.Object {
	return &networkingv1.ServiceCIDR{
		DeletionTimestamp: deleted, Spec: networkingv1.ServiceCIDRSpec{CIDRs: cidrs},
		Status: networkingv1.ServiceCIDRStatus{Conditions: []metav1.Condition{{Type: networkingv1.ServiceCIDRConditionReady, Status: ready}}},
	}
}

// TestAddedRanges allocates addresses until all ranges are full.
func TestAddedRanges(t *testing.T) {
	configured := newAddressPool(netip.MustParsePrefix("10.43.0.4/30"))
	r := cidrReader{
		addedRange(metav1.ConditionTrue, nil, "10.43.0.0/29", "fd99::/64"),
		addedRange(metav1.ConditionTrue, nil, "10.44.0.0/32"),
		addedRange(metav1.ConditionTrue, nil, "10.45.0.0/31"),
		addedRange(metav1.ConditionFalse, nil, "10.46.0.0/24"),
		addedRange(metav1.ConditionTrue, &metav1.Time{}, "10.47.0.0/24"),
	}
	var got []string
	for len(got) < 10 {
		ip, err := nextAddress(t.Context(), r, configured, func(ip netip.Addr) (bool, error) { return !slices.Contains(got, ip.String()), nil })
		if errors.Is(err, errFull) {
			break
		}
		got = append(got, ip.String())
	}
	slices.Sort(got[:2])
	slices.Sort(got[2:])
	if want := []string{"10.43.0.5", "10.43.0.6", "10.43.0.1", "10.43.0.2", "10.43.0.3"}; !slices.Equal(got, want) {
		t.Errorf("allocated %v, want %v", got, want)
	}
	for ip, want := range map[string]bool{"10.43.0.5": true, "10.43.0.1": true, "10.43.0.4": false, "10.46.0.1": false, "10.47.0.1": false} {
		if ok, err := isAllocatable(t.Context(), r, configured, netip.MustParseAddr(ip)); ok != want || err != nil {
			t.Errorf("%s: %v, %v, want %v", ip, ok, err, want)
		}
	}
}

func TestOnlyTheControllerAddsAFamily(t *testing.T) {
	old := &corev1.NodeSpec{PodCIDRs: []string{"10.42.0.0/24"}}
	for _, c := range []struct {
		user   user.Info
		blocks []string
		valid  bool
	}{
		{identity.Account("node-controller"), []string{"10.42.0.0/24", "fd42::/64"}, true},
		{identity.Account("node-controller"), []string{"10.42.1.0/24", "fd42::/64"}, false},
		{&identity.Account("node-controller").DefaultInfo, []string{"10.42.0.0/24", "fd42::/64"}, false},
	} {
		ctx := request.WithUser(t.Context(), c.user)
		if errs := validateNodeIdentity(ctx, &corev1.NodeSpec{PodCIDRs: c.blocks}, old); (len(errs) == 0) != c.valid {
			t.Errorf("%+v: %v", c, errs)
		}
	}
}
