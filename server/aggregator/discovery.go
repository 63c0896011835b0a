package aggregator

import (
	"bytes"
	"encoding/json"
	"fmt"

	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/discovery"
)

const (
	// maxDiscovery is the size limit of a discovery document, and maxValues that of the number of
	// values in it: a few bytes of JSON can take hundreds in memory. Adapters for custom metrics list
	// thousands of metrics as resources, with six values each.
	maxDiscovery = 4 << 20
	maxValues    = 150_000
)

// downloadResources reads the discovery document of the group version. Unlike aggregated discovery,
// every server has it, and it cannot describe other groups.
func (b *backend) downloadResources() ([]apidiscoveryv2.APIResourceDiscovery, error) {
	c, err := b.connect()
	if err != nil {
		return nil, err
	}
	doc, err := c.download(b.ctx, c.discoveryPath(), "", maxDiscovery)
	if err != nil {
		return nil, err
	}
	if bytes.Count(doc.body, []byte(",")) > maxValues {
		return nil, fmt.Errorf("the discovery document has more than %d values", maxValues)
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
