package helm

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/action"
	anychart "helm.sh/helm/v4/pkg/chart"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/strvals"
	"k8s.io/apimachinery/pkg/util/intstr"

	"skiff/internal/programs/helm/chartrepo"
	"skiff/internal/protocol/helmchart"
)

// fetch returns the archive of a chart.
func fetch(ctx context.Context, s *helmchart.Source, openStatic func(context.Context, string) (io.ReadCloser, error), dial chartrepo.Dial) ([]byte, error) {
	if s.Content != "" {
		archive, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(s.Content), ""))
		if err != nil {
			return nil, helmchart.Fail("InvalidChart", "spec.chartContent must be the chart's archive in base64: %v", err)
		}
		return archive, nil
	}
	name, ok := strings.CutPrefix(s.Chart, helmchart.StaticURL)
	if !ok {
		return chartrepo.Download(ctx, s, dial)
	}
	if !fs.ValidPath(name) {
		return nil, helmchart.Fail("InvalidChart", "spec.chart must name a file in the directory static, not %q", name)
	}
	file, err := openStatic(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("cannot read static/%s, copy the archive there in the data directory of a server: %w", name, err)
	}
	defer file.Close()
	return chartrepo.ReadArchive(file)
}

// load decodes an archive. Each action needs a copy of its own, because Helm changes it.
func load(archive []byte) (*chart.Chart, error) {
	c, err := loader.LoadArchive(bytes.NewReader(archive))
	if err != nil {
		return nil, helmchart.Fail("InvalidChart", "the archive is incomplete, or not a valid chart; copy it again, or check it with `helm lint`: %v", err)
	}
	return c, checkInstallable(c)
}

func checkInstallable(c *chart.Chart) error {
	if c.Metadata.Type == "library" {
		return helmchart.Fail("InvalidChart", "%s is a library, which only other charts can use", c.Name())
	}
	var dependencies []anychart.Dependency
	for _, d := range c.Metadata.Dependencies {
		dependencies = append(dependencies, d)
	}
	if err := action.CheckDependencies(c, dependencies); err != nil {
		return helmchart.Fail("InvalidChart", "the chart lacks dependencies, run `helm dependency build` before you package it: %v", err)
	}
	return nil
}

// mergeValues returns the values of a release.
func mergeValues(r *helmchart.Release) (map[string]any, error) {
	all := map[string]any{}
	for _, v := range r.Values {
		some, err := loader.LoadValues(bytes.NewReader(v.YAML))
		if err != nil {
			return nil, helmchart.Fail("InvalidValues", "%s must be a map in YAML: %v", v.From, err)
		}
		all = loader.MergeMaps(all, some)
	}
	for _, key := range slices.Sorted(maps.Keys(r.Set)) {
		if err := set(all, key, r.Set[key]); err != nil {
			return nil, helmchart.Fail("InvalidValues", "spec.set: %s: %v", key, err)
		}
	}
	return all, nil
}

// escapeOrComma matches commas, and the escape sequences that they may be part of.
var escapeOrComma = regexp.MustCompile(`\\.|,`)

// set follows k3s: numbers, booleans and null are like Helm's --set, all else is like --set-string, in which
// a comma does not begin another value.
func set(values map[string]any, key string, value intstr.IntOrString) error {
	text := value.String()
	if value.Type == intstr.Int || slices.Contains([]string{"true", "false", "null"}, strings.ToLower(text)) {
		return strvals.ParseInto(key+"="+text, values)
	}
	text = escapeOrComma.ReplaceAllStringFunc(text, func(match string) string { return `\` + strings.TrimPrefix(match, `\`) })
	return strvals.ParseIntoString(key+"="+text, values)
}
