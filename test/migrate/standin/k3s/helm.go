package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
)

var helmCharts = schema.GroupVersionResource{Group: "helm.cattle.io", Version: "v1", Resource: "helmcharts"}

func (s *server) stageCharts() {
	if exists(s.path("server/static/charts")) {
		return
	}
	dir := must(os.MkdirTemp("", "charts"))
	defer os.RemoveAll(dir)
	check(os.CopyFS(dir, must(fs.Sub(packaged, "charts"))))
	write(dir+"/traefik-crd/templates/crds.yaml", definitions("traefik.io", "v1alpha1", "IngressRoute", "IngressRouteTCP", "IngressRouteUDP",
		"Middleware", "MiddlewareTCP", "ServersTransport", "ServersTransportTCP", "TLSOption", "TLSStore", "TraefikService"), 0o644)
	check(run(parts+"helm", "package", dir+"/traefik", dir+"/traefik-crd", "--destination", s.path("server/static/charts")))
}

// installChart installs a chart that is packaged or inline. In k3s, the Job runs Helm; here, it only completes.
func (s *server) installChart(chart *unstructured.Unstructured) error {
	field := func(name string) string {
		value, _, _ := unstructured.NestedString(chart.Object, "spec", name)
		return value
	}
	name, namespace, ctx := chart.GetName(), chart.GetNamespace(), context.Background()
	hash := fmt.Sprintf("SHA256=%X", sha256.Sum256([]byte(jsonOf(chart.Object["spec"]))))
	job, err := s.client.BatchV1().Jobs(namespace).Get(ctx, "helm-install-"+name, metav1.GetOptions{})
	if err == nil && job.Annotations["helmcharts.helm.cattle.io/configHash"] == hash {
		return nil
	}
	dir := must(os.MkdirTemp("", "helm"))
	defer os.RemoveAll(dir)
	archive := s.path("server/static/charts/" + path.Base(field("chart")))
	if content, _ := base64.StdEncoding.DecodeString(field("chartContent")); len(content) > 0 {
		archive = write(dir+"/chart.tgz", content, 0o600)
	}
	err = run(parts+"helm", "upgrade", "--install", "--server-side=false", "--kubeconfig", s.cred("supervisor.kubeconfig"), name, archive,
		"--namespace", cmp.Or(field("targetNamespace"), namespace), "--create-namespace", "--values", write(dir+"/values.yaml", field("valuesContent"), 0o600))
	if err != nil {
		return err
	}
	patch := jsonOf(object{"metadata": object{"finalizers": []string{"wrangler.cattle.io/on-helm-chart-remove"}}, "status": object{"jobName": "helm-install-" + name}})
	if _, err := dynamic.NewForConfigOrDie(s.config).Resource(helmCharts).Namespace(namespace).Patch(ctx, name, types.MergePatchType, []byte(patch), metav1.PatchOptions{}); err != nil {
		return err
	}
	owned := jsonOf([]metav1.OwnerReference{{APIVersion: chart.GetAPIVersion(), Kind: "HelmChart", Name: name, UID: chart.GetUID()}})
	values := strings.NewReplacer("NAMESPACE", namespace, "NAME", name, "OWNER", owned, "HASH", hash, "VALUES", jsonOf(field("valuesContent")))
	return s.apply(values.Replace(chartObjects), namespace, owner{"helm.cattle.io/v1, Kind=HelmChart", namespace, name})
}

const chartObjects = `apiVersion: v1
kind: ServiceAccount
metadata: {name: helm-NAME, ownerReferences: OWNER}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: helm-NAMESPACE-NAME}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, namespace: NAMESPACE, name: helm-NAME}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: chart-content-NAME, ownerReferences: OWNER}
---
apiVersion: v1
kind: Secret
type: helmcharts.helm.cattle.io/values
metadata: {name: chart-values-NAME, ownerReferences: OWNER}
stringData: {values-01_HelmChart.yaml: VALUES}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: helm-install-NAME
  labels: {helmcharts.helm.cattle.io/chart: NAME}
  annotations: {helmcharts.helm.cattle.io/configHash: HASH}
  ownerReferences: OWNER
spec:
  backoffLimit: 1000
  template:
    metadata:
      labels: {helmcharts.helm.cattle.io/chart: NAME}
    spec:
      restartPolicy: OnFailure
      serviceAccountName: helm-NAME
      containers: [{name: helm, image: "rancher/klipper-helm:v0.9.10", args: [done]}]
`
