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
	if len(c.lookups.tainted) == 0 || c.release.TrustTenants {
		return nil
	}
	read := slices.Compact(slices.Sorted(slices.Values(c.lookups.tainted)))
	refuse := func(format string, args ...any) error {
		return helmchart.Fail("UntrustedLookup", "the chart looks up %s, which a tenant can write, and %s. Nothing was changed. If all who can write there may act as the cluster's administrator, annotate the HelmChart with %s=true",
			strings.Join(read[:min(len(read), 5)], ", "), fmt.Sprintf(format, args...), helmchart.TrustAnnotation)
	}
	// Charts that keep passwords often refuse an upgrade without them.
	blind, asked, err := c.renderBlind(rendered, rendered.Info.Status == releasecommon.StatusPendingUpgrade)
	if err != nil {
		blind, asked, err = c.renderBlind(rendered, false)
	}
	if err != nil {
		return refuse("cannot be rendered without it (%v)", err)
	}
	for _, path := range c.lookups.paths {
		if !slices.Contains(asked, path) && !c.isOwnPath(path) {
			return refuse("because of that also %s", path)
		}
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
	if slices.ContainsFunc(read, func(path string) bool { return !c.isOwnPath(path) }) {
		namespace = "" // the tenant of another namespace has no say in this one
	}
	if o := helmchart.Unexplained(objects, blind, namespace, isSetting); o != nil {
		return refuse("that changes or adds the %s %s", o.GetKind(), o.GetName())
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
	infos, err := resource.NewLocalBuilder().Unstructured().Flatten().Stream(strings.NewReader("---\n"+strings.Join(documents, "\n---\n")), "").Do().Infos()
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
