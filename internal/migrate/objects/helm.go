package objects

import (
	"slices"
	"strconv"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"skiff/internal/protocol/helmchart"
)

// k3sFinalizers keep a HelmChart until k3s has removed its release. Their names depend on the version.
var k3sFinalizers = []string{"wrangler.cattle.io/on-helm-chart-remove", "wrangler.cattle.io/helm-controller"}

// isK3sChart reports whether the controller of k3s is in charge of a HelmChart.
func (d *decider) isK3sChart(chart *entry) bool {
	return chart != nil && !d.otherHelm && slices.Contains([]string{"", "helm-controller", "k3s"}, chart.meta.Annotations[helmchart.ManagedByAnnotation])
}

// isHelperOfChart reports whether k3s has made the object to run Helm: a Job, its values, and its account, which is an administrator.
func (d *decider) isHelperOfChart(e *entry) bool {
	namespace, name := e.meta.Annotations[objectSetPrefix+"owner-namespace"], e.meta.Annotations[ownerNameKey]
	if e.meta.Annotations[ownerKindKey] != chartKind {
		namespace, name = e.Namespace, e.meta.Labels["helmcharts.helm.cattle.io/chart"]
		return e.Is("jobs.batch") && d.isK3sChart(d.find(charts, namespace, name))
	}
	chart := d.find(charts, namespace, name)
	return chart == nil && !d.otherHelm || d.isK3sChart(chart)
}

// changeChart hands a HelmChart or a HelmChartConfig to Skiff.
func (d *decider) changeChart(e *entry, u *unstructured.Unstructured) {
	if e.Is(charts) && !d.isK3sChart(e) || d.otherHelm {
		return
	}
	// k3s writes this default into the objects. It lets a failed upgrade uninstall the release.
	if text(u.Object, "spec", "failurePolicy") == "reinstall" {
		unstructured.RemoveNestedField(u.Object, "spec", "failurePolicy")
	}
	removeKeys(u, helmchart.ManagedByAnnotation)
	delete(u.Object, "status")
	// Skiff adds its own finalizer. A chart that is being deleted leaves its release, which the user can still uninstall.
	u.SetFinalizers(slices.DeleteFunc(u.GetFinalizers(), func(name string) bool { return slices.Contains(k3sFinalizers, name) }))
}

// adoptReleases marks the releases that k3s has deployed as up to date. Skiff would otherwise download each chart and
// upgrade its release, to the latest version if the HelmChart names none.
func (d *decider) adoptReleases() {
	for _, e := range d.all(charts) {
		var chart helmchart.Chart
		var config helmchart.Config
		if _, unmanaged := e.meta.Annotations[helmchart.UnmanagedAnnotation]; unmanaged || !e.comes() || !d.isK3sChart(e) || e.Into(&chart) != nil {
			continue
		}
		if chart.DeletionTimestamp != nil {
			d.warn(e.Ref, "it was being deleted, and its release may still be there: `helm uninstall` deletes that, including its PVCs")
			continue
		}
		if c := d.find(chartConfigs, e.Namespace, e.Name); c != nil && c.Into(&config) != nil {
			continue
		}
		release, err := helmchart.NewRelease(&chart, config.Spec, d.dataIn(e.Namespace))
		if err != nil {
			d.warn(e.Ref, "Skiff leaves its release as it is until this is corrected: %v", err)
			continue
		}
		if record := d.lastRecord(release); record != nil && record.meta.Labels["status"] == "deployed" && d.hasRun(e) {
			u := record.Unstructured()
			set(u, release.Hash(), "metadata", "labels", helmchart.HashLabel)
			record.Object = New(u, record.Resource)
		} else {
			d.warn(e.Ref, "k3s has not deployed its latest settings, so Skiff will")
		}
	}
}

// dataIn reads the Secrets of a namespace.
func (d *decider) dataIn(namespace string) helmchart.Objects {
	return func(_, name string) (map[string][]byte, error) {
		var secret corev1.Secret
		e := d.find("secrets", namespace, name)
		if !e.comes() {
			return nil, helmchart.ErrMissing
		}
		err := e.Into(&secret)
		return secret.Data, err
	}
}

// lastRecord returns the latest revision of a release in Helm's storage, nil if there is none.
func (d *decider) lastRecord(r *helmchart.Release) (last *entry) {
	newest := 0
	for _, e := range d.all(r.Driver + "s") {
		labels := e.meta.Labels
		if n, _ := strconv.Atoi(labels["version"]); e.Namespace == r.Namespace && labels["owner"] == "helm" && labels["name"] == r.Name && n > newest {
			last, newest = e, n
		}
	}
	return last
}

// hasRun reports whether the Job for a chart's latest settings has succeeded, or is gone.
func (d *decider) hasRun(chart *entry) bool {
	var job batchv1.Job
	e := d.find("jobs.batch", chart.Namespace, "helm-install-"+chart.Name)
	return e == nil || e.Into(&job) == nil && job.Status.Succeeded > 0
}

// isOfPackagedRelease reports whether the object is a record of Helm for a replaced chart.
func (d *decider) isOfPackagedRelease(e *entry) bool {
	return e.Is("secrets") && e.meta.Labels["owner"] == "helm" && d.isReplacedChart(e.Namespace, e.meta.Labels["name"])
}

// isReleased reports whether the object is part of the release of a replaced chart, whose records do not come.
func (d *decider) isReleased(e *entry) bool {
	return d.isReplacedChart(e.meta.Annotations["meta.helm.sh/release-namespace"], e.meta.Annotations["meta.helm.sh/release-name"])
}

func (d *decider) isReplacedChart(namespace, name string) bool {
	return !d.keepsTraefik && d.manifestOf(d.find(charts, namespace, name)) != ""
}
