package helm

import (
	"bytes"
	"io"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"helm.sh/helm/v4/pkg/kube"
	releaseutil "helm.sh/helm/v4/pkg/release/v1/util"
)

// kubeClient adapts Helm's client to what the controller of k3s does.
type kubeClient struct {
	*kube.Client
	*cluster
}

// Build leaves kinds that are no longer served out of stored manifests, which are those that Helm does
// not validate. Otherwise their releases could neither be upgraded nor removed.
func (c kubeClient) Build(r io.Reader, validate bool) (kube.ResourceList, error) {
	manifest, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	all, err := c.Client.Build(bytes.NewReader(manifest), validate)
	if validate || !isUnserved(err) {
		return all, err
	}
	documents := releaseutil.SplitManifests(string(manifest))
	keys := slices.Collect(maps.Keys(documents))
	sort.Sort(releaseutil.BySplitManifestsOrder(keys))
	all = nil
	for _, key := range keys {
		some, err := c.Client.Build(strings.NewReader(documents[key]), false)
		if err != nil && !isUnserved(err) {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// isUnserved reports whether an error of Build is about an unknown kind. Only its text says so.
func isUnserved(err error) bool {
	return err != nil && strings.Contains(err.Error(), "no matches for kind")
}

// GetWaiterWithOptions returns a waiter for hooks, deletions and definitions, whatever the strategy.
func (c kubeClient) GetWaiterWithOptions(_ kube.WaitStrategy, options ...kube.WaitOption) (kube.Waiter, error) {
	all, err := c.Client.GetWaiterWithOptions(kube.StatusWatcherStrategy, options...)
	return waiter{all, c.kept}, err
}

// GetWaiter is like GetWaiterWithOptions.
func (c kubeClient) GetWaiter(strategy kube.WaitStrategy) (kube.Waiter, error) {
	return c.GetWaiterWithOptions(strategy)
}

type waiter struct {
	kube.Waiter
	kept kept
}

// WaitForDelete does not wait for objects that are kept.
func (w waiter) WaitForDelete(all kube.ResourceList, timeout time.Duration) error {
	if all = all.Difference(all.Filter(w.kept.has)); len(all) == 0 {
		return nil
	}
	return w.Waiter.WaitForDelete(all, timeout)
}

// Wait only waits for custom resource definitions, whose objects may be next.
func (w waiter) Wait(all kube.ResourceList, timeout time.Duration) error {
	definitions := all.Filter(isDefinition)
	if len(definitions) == 0 {
		return nil
	}
	return w.Waiter.Wait(definitions, timeout)
}
