package aggregator

import (
	"encoding/json"
	"fmt"

	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/api/discovery"
)

// downloadResources reads the discovery document of the group version. Unlike aggregated discovery,
// every server has it, and it cannot describe other groups.
func (b *backend) downloadResources(c *client) ([]apidiscoveryv2.APIResourceDiscovery, error) {
	doc, err := c.download(b.ctx, c.discoveryPath(), "")
	if err != nil {
		return nil, err
	}
	var list metav1.APIResourceList
	if err := json.Unmarshal(doc.body, &list); err != nil {
		return nil, fmt.Errorf("decode the discovery document: %w", err)
	}
	return discovery.FromList(list.APIResources), nil
}

// discovery returns the entry of the group version in aggregated discovery. Clients report a stale
// version as failed, and do not conclude that its resources are gone.
func (b *backend) discovery() *apidiscoveryv2.APIVersionDiscovery {
	v := &apidiscoveryv2.APIVersionDiscovery{Version: b.gv.Version, Freshness: apidiscoveryv2.DiscoveryFreshnessStale}
	if resources := b.resources.Load(); resources != nil && b.available() {
		v.Resources, v.Freshness = *resources, apidiscoveryv2.DiscoveryFreshnessCurrent
	}
	return v
}
