package discovery

import (
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"
	netutils "k8s.io/utils/net"
)

// TestSpecialAddresses checks that endpoints cannot lead to a node's loopback or to a cloud's metadata (CVE-2021-25737).
func TestSpecialAddresses(t *testing.T) {
	for address, valid := range map[string]bool{
		"192.0.2.1": true, "127.0.0.1": false, "169.254.169.254": false, "0.0.0.0": false, "224.0.0.1": false,
		"2001:db8::1": true, "::1": false, "fe80::1": false, "::": false, "::ffff:127.0.0.1": false,
	} {
		s := &discoveryv1.EndpointSlice{AddressType: discoveryv1.AddressTypeIPv4, Endpoints: []discoveryv1.Endpoint{{Addresses: []string{address}}}}
		if netutils.IsIPv6String(address) {
			s.AddressType = discoveryv1.AddressTypeIPv6
		}
		if errs := EndpointSlices().Strategy.Validate(t.Context(), s); (len(errs) == 0) != valid {
			t.Errorf("%s: %v", address, errs)
		}
	}
}
