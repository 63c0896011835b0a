package web

import (
	"testing"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/gateway-api/conformance"
)

// TestConformance runs the suite on the cluster of $KUBECONFIG, for the features in the status of the GatewayClass.
func TestConformance(t *testing.T) {
	address := func(ip string) []gatewayv1.GatewaySpecAddress {
		return []gatewayv1.GatewaySpecAddress{{Type: ptr.To(gatewayv1.IPAddressType), Value: ip}}
	}
	options := conformance.DefaultOptions(t)
	options.UsableNetworkAddresses, options.UnusableNetworkAddresses = address("192.0.2.250"), address("198.51.100.1")
	conformance.RunConformanceWithOptions(t, options)
}
