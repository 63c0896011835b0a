package helm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/action"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	release "helm.sh/helm/v4/pkg/release/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"skiff/internal/protocol/helmchart"
)

// maxCharts limits the HelmCharts of a search, because their charts can contain further ones.
const maxCharts = 1000

// search finds the images of manifests and charts.
type search struct {
	*helmchart.ImageSearch
	objects
}

func findImages(ctx context.Context, request *helmchart.ImageSearch) ([]string, error) {
	s := &search{request, newObjects()}
	for _, source := range s.Sources {
		if err := s.addSource(ctx, source); err != nil {
			return nil, fmt.Errorf("%s: %w", source, err)
		}
	}
	// HelmCharts come last, because their settings may be in any file.
	for i := 0; i < len(s.charts); i++ {
		if i == maxCharts {
			return nil, fmt.Errorf("there are more than %d HelmCharts", maxCharts)
		}
		if err := s.addHelmChart(ctx, s.charts[i]); err != nil {
			return nil, fmt.Errorf("HelmChart %s: %w", s.charts[i].Name, err)
		}
	}
	return slices.Sorted(maps.Keys(s.images)), nil
}

func (s *search) addSource(ctx context.Context, source string) error {
	isURL := strings.Contains(source, "://")
	if _, err := os.Stat(filepath.Join(source, "Chart.yaml")); err != nil && !isURL && !strings.HasSuffix(source, ".tgz") && !strings.HasSuffix(source, ".tar.gz") {
		return s.addManifests(source)
	}
	r := &helmchart.Release{Name: "release", Namespace: "default", Source: helmchart.Source{Chart: source}}
	for _, file := range s.ValuesFiles {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		r.Values = append(r.Values, helmchart.Values{From: file, YAML: text})
	}
	if isURL {
		return s.addRelease(ctx, r)
	}
	c, err := loader.Load(source)
	if err == nil {
		err = checkInstallable(c)
	}
	if err != nil {
		return err
	}
	return s.addChart(ctx, c, r)
}

// addManifests reads a file, or those files of a directory that a server would apply.
func (s *search) addManifests(path string) error {
	entries, err := os.ReadDir(path)
	if err != nil {
		text, err := os.ReadFile(path)
		if err != nil {
			return errors.Unwrap(err) // without the path
		}
		return s.read(bytes.NewReader(text))
	}
	for _, e := range entries {
		if !e.IsDir() && !strings.HasPrefix(e.Name(), ".") && slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(e.Name())) {
			if err := s.addManifests(filepath.Join(path, e.Name())); err != nil {
				return fmt.Errorf("%s: %w", e.Name(), err)
			}
		}
	}
	return nil
}

func (s *search) addHelmChart(ctx context.Context, c *helmchart.Chart) error {
	objects := func(kind, name string) (map[string][]byte, error) {
		if data, ok := s.data[key{kind, c.Namespace, name}]; ok {
			return data, nil
		}
		return nil, fmt.Errorf("%w in these files, add the one that has it", helmchart.ErrMissing)
	}
	r, err := helmchart.NewRelease(c, s.configs[key{"HelmChartConfig", c.Namespace, c.Name}], objects)
	if err != nil {
		return err
	}
	if len(s.DockerConfig) > 0 && s.data[key{"Secret", c.Namespace, c.Spec.DockerRegistrySecret.Name}] == nil {
		c.Spec.DockerRegistrySecret.Name = ""
	}
	if err := r.Source.ReadCredentials(&c.Spec, objects); err != nil {
		return err
	}
	return s.addRelease(ctx, r)
}

func (s *search) addRelease(ctx context.Context, r *helmchart.Release) error {
	if r.Source.DockerConfig == nil && r.Source.Username == "" {
		r.Source.DockerConfig = s.DockerConfig
	}
	archive, err := fetch(ctx, &r.Source, func(_ context.Context, name string) (io.ReadCloser, error) {
		f, err := os.Open(filepath.Join(s.StaticDir, filepath.Clean("/"+name)))
		if err != nil {
			return nil, fmt.Errorf("%w; on another machine, name a directory that contains static with --data-dir", err)
		}
		return f, nil
	}, dialer.DialContext)
	if err != nil {
		return err
	}
	c, err := load(archive)
	if err != nil {
		return err
	}
	return s.addChart(ctx, c, r)
}

// addChart renders a chart without a cluster, including all hooks except for tests.
func (s *search) addChart(ctx context.Context, c *chart.Chart, r *helmchart.Release) error {
	values, err := mergeValues(r)
	if err != nil {
		return err
	}
	install := newInstall(action.NewConfiguration(), r)
	install.DryRunStrategy = action.DryRunClient
	for kind := range scheme.Scheme.AllKnownTypes() { // Helm only adds the groups
		if !strings.Contains(kind.Version, "alpha") && !strings.Contains(kind.Version, "beta") {
			install.APIVersions = append(install.APIVersions, kind.GroupVersion().String()+"/"+kind.Kind)
		}
	}
	result, err := install.RunWithContext(ctx, c, values)
	if err != nil {
		return err
	}
	rendered := result.(*release.Release)
	manifests := []string{rendered.Manifest}
	for _, hook := range rendered.Hooks {
		if !slices.Equal(hook.Events, []release.HookEvent{release.HookTest}) {
			manifests = append(manifests, hook.Manifest)
		}
	}
	return s.read(strings.NewReader(strings.Join(manifests, "\n---\n")))
}
