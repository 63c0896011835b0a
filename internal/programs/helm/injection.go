package helm

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	chartutil "helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/engine"
	releasecommon "helm.sh/helm/v4/pkg/release/common"
	release "helm.sh/helm/v4/pkg/release/v1"
	releaseutil "helm.sh/helm/v4/pkg/release/v1/util"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/cli-runtime/pkg/resource"

	"skiff/internal/protocol/helmchart"
)

// Templates print what they look up into YAML, so a line break in a tenant's ConfigMap can become a ClusterRoleBinding.
// Yet charts need lookup, to keep the passwords that they have generated. So a chart that has read anything of a tenant is
// rendered again without it, and the results may only differ as helmchart.Unexplained allows.

// checkLookups returns an error if what tenants can write has decided too much of a rendered release.
func (c *cluster) checkLookups(rendered *release.Release) error {
	if !c.lookups.distrusted() {
		return nil
	}
	blind, _, err := c.renderBlind(rendered, rendered.Info.Status == releasecommon.StatusPendingUpgrade)
	if err != nil {
		return c.lookups.refusal("cannot be rendered without it (%v)", err)
	}
	documents := []string{rendered.Manifest}
	for _, hook := range rendered.Hooks {
		documents = append(documents, hook.Manifest)
	}
	objects, err := c.parse(documents)
	if err != nil {
		return err
	}
	isSetting, err := c.settings()
	if err != nil {
		return err
	}
	namespace := c.release.Namespace
	if !c.lookups.onlyOwnTenant() {
		namespace = "" // the tenant of another namespace has no say in this one
	}
	if o := helmchart.Unexplained(objects, blind, namespace, isSetting); o != nil {
		return c.lookups.refusal("that changes or adds the %s %s", o.GetKind(), o.GetName())
	}
	return nil
}

// settings returns a function that reports whether an object in the release's namespace has settings of a HelmChart.
func (c *cluster) settings() (func(kind, name string) bool, error) {
	var charts struct{ Items []*helmchart.Chart }
	var configs struct{ Items []*helmchart.Config }
	for r, into := range map[schema.GroupVersionResource]any{helmchart.Charts: &charts, helmchart.Configs: &configs} {
		data, err := c.client.Discovery().RESTClient().Get().AbsPath("/apis", r.Group, r.Version, "namespaces", c.release.Namespace, r.Resource).DoRaw(context.Background())
		if err == nil {
			err = json.Unmarshal(data, into)
		}
		if err != nil && !apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("list %s: %w", r.Resource, err)
		}
	}
	return func(kind, name string) bool {
		return slices.ContainsFunc(charts.Items, func(chart *helmchart.Chart) bool { return helmchart.IsSetting(chart, configs.Items, kind, name) })
	}, nil
}

// isOwnPath reports whether a request reads in the release's namespace, whose tenant learns nothing by that.
func (c *cluster) isOwnPath(path string) bool {
	_, rest, _ := strings.Cut(path, "/namespaces/")
	return c.release.Namespace != metav1.NamespaceSystem && strings.HasPrefix(rest+"/", c.release.Namespace+"/")
}

// renderBlind returns the objects of a release's chart if tenants had written nothing, and the paths that it looks up.
func (c *cluster) renderBlind(r *release.Release, upgrade bool) ([]*unstructured.Unstructured, []string, error) {
	objects, paths, err := c.renderBlindOnce(r, upgrade)
	if err != nil && upgrade { // charts that keep passwords often refuse an upgrade without them
		return c.renderBlindOnce(r, false)
	}
	return objects, paths, err
}

func (c *cluster) renderBlindOnce(r *release.Release, upgrade bool) ([]*unstructured.Unstructured, []string, error) {
	options := common.ReleaseOptions{Name: r.Name, Namespace: r.Namespace, Revision: r.Version, IsUpgrade: upgrade, IsInstall: !upgrade}
	values, err := chartutil.ToRenderValuesWithSchemaValidation(r.Chart, r.Config, options, c.helm.Capabilities, true)
	if err != nil {
		return nil, nil, err
	}
	blind := &lookups{cluster: c, hide: true}
	config, _ := blind.ToRESTConfig()
	files, err := engine.New(config).RenderWithContext(context.Background(), r.Chart, values)
	if err != nil {
		return nil, nil, err
	}
	var documents []string
	for name, text := range files {
		if !strings.HasSuffix(name, "NOTES.txt") {
			documents = slices.AppendSeq(documents, maps.Values(releaseutil.SplitManifests(text)))
		}
	}
	objects, err := c.parse(documents)
	return objects, blind.paths, err
}

// parse reads manifests as Helm's client does, but also kinds that are not served yet. Objects get the namespace
// in which they would be created, none if their kind has none or is unknown.
func (c *cluster) parse(documents []string) (objects []*unstructured.Unstructured, err error) {
	builder := resource.NewLocalBuilder().Unstructured().Flatten().Stream(strings.NewReader(""), "") // it needs one
	for _, text := range documents {
		// Each on its own and unchanged: its first character decides whether it is read as YAML or as a stream of JSON.
		builder.Stream(strings.NewReader(text), "")
	}
	infos, err := builder.Do().Infos()
	for _, info := range infos {
		o := info.Object.(*unstructured.Unstructured)
		if m, err := c.mapper.RESTMapping(o.GroupVersionKind().GroupKind()); err == nil && m.Scope.Name() == meta.RESTScopeNameNamespace {
			o.SetNamespace(cmp.Or(o.GetNamespace(), c.release.Namespace))
		} else if err == nil || o.GetNamespace() == c.release.Namespace {
			o.SetNamespace("")
		}
		objects = append(objects, o)
	}
	return objects, err
}
