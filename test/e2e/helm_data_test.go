package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"skiff/test/e2e/host"
)

// chartOf returns the field of a HelmChart with a chart that consists of some objects.
func chartOf(t *testing.T, objects ...string) string {
	t.Helper()
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	files := tar.NewWriter(compressed)
	chart := fstest.MapFS{
		"app/Chart.yaml":         {Data: []byte("{apiVersion: v2, name: app, version: 1.0.0}")},
		"app/templates/app.yaml": {Data: []byte("# object\n" + strings.Join(objects, "\n---\n# object\n"))},
	}
	if err := errors.Join(files.AddFS(chart), files.Close(), compressed.Close()); err != nil {
		t.Fatal(err)
	}
	return "chartContent: " + base64.StdEncoding.EncodeToString(out.Bytes())
}

func chartClaim(metadata string) string {
	return "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {" + metadata + "}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi} } } }"
}

func chartConfigMap(metadata string) string {
	return "{apiVersion: v1, kind: ConfigMap, metadata: {" + metadata + "} }"
}

// watch returns a function which checks that objects have not been deleted since.
func (c charts) watch(objects ...string) (check func()) {
	get := func() string {
		return c.Kubectl(append([]string{"get", "-n", c.name, "--ignore-not-found", "-o", "custom-columns=:.metadata.name,:.metadata.uid,:.metadata.deletionTimestamp"}, objects...)...)
	}
	before := get()
	if strings.Count(before, "<none>") != len(objects) {
		c.t.Fatalf("not all of %v exist:%s", objects, before)
	}
	return func() {
		c.t.Helper()
		if now := get(); now != before {
			c.t.Errorf("objects that must stay, before:%snow:%s", before, now)
		}
	}
}

func (c charts) remove() { c.Kubectl("delete", "helmchart", c.name, "--timeout=60s") }

func (c charts) awaitGone(objects ...string) {
	c.Kubectl(append([]string{"wait", "--for=delete", "--timeout=60s", "-n", c.name}, objects...)...)
}

func (c charts) awaitKept(text string) {
	c.t.Helper()
	c.await(text, "events", "--field-selector", "reason=ObjectsKept,involvedObject.name="+c.name)
}

// TestHelmKeepsData tries each way in which Helm deletes objects.
func TestHelmKeepsData(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start("--disable-agent")
	for name, test := range map[string]func(charts){
		"uninstall": testChartGoes, "upgrade": testChartShrinks, "adopted": testChartAdopts, "hooks": testChartHooks,
	} {
		t.Run(name, func(t *testing.T) {
			h.Kubectl("create", "namespace", name)
			test(charts{h, t, name})
		})
	}
}

func testChartGoes(c charts) {
	chart := chartOf(c.t, chartClaim("name: data"), chartClaim(`name: cache, annotations: {skiff/prune: "true"}`), chartConfigMap("name: plain"), chartConfigMap("name: operated"),
		chartConfigMap(`name: password, annotations: {skiff/prune: "false"}`),
		"{apiVersion: v1, kind: Namespace, metadata: {name: extra} }",
		"{apiVersion: v1, kind: PersistentVolume, metadata: {name: disk}, spec: {accessModes: [ReadOnlyMany], capacity: {storage: 1Mi}, hostPath: {path: /none} } }",
		`{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: notes.example.com}, spec: {group: example.com, scope: Cluster,
  names: {kind: Note, plural: notes}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object} } }]} }`,
		`{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}, selector: {matchLabels: {a: b} },
  template: {metadata: {labels: {a: b} }, spec: {containers: [{name: db, image: none}]} }, volumeClaimTemplates: [`+chartClaim("name: data")+`]} }`)
	c.apply(c.manifest(chart))
	c.awaitStatus("Deployed")
	c.await("data-db-0", "pvc", "-n", c.name)
	// As with an operator, an object of the chart owns a claim through another one.
	ownedBy := func(name string) string {
		uid := c.Kubectl("get", "configmap", name, "-n", c.name, "-o", "jsonpath={.metadata.uid}")
		return fmt.Sprintf(", namespace: %s, ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: %s, uid: %q}]", c.name, name, uid)
	}
	c.apply(chartConfigMap("name: between" + ownedBy("operated")))
	c.apply(chartClaim("name: owned" + ownedBy("between")))
	stayed := c.watch("pvc/data", "namespace/extra", "pv/disk", "crd/notes.example.com", "statefulset/db", "pvc/data-db-0", "configmap/operated", "pvc/owned", "configmap/password")

	c.remove()
	c.awaitGone("pvc/cache", "configmap/plain")
	c.awaitKept("PersistentVolumeClaim uninstall/data (it has a volume)")
	stayed()
	c.apply(c.manifest(chart))
	c.awaitStatus("Deployed")
	stayed()
}

func testChartShrinks(c charts) {
	c.apply(chartConfigMap(`name: given, namespace: upgrade, labels: {app.kubernetes.io/managed-by: Helm},
  annotations: {meta.helm.sh/release-name: upgrade, meta.helm.sh/release-namespace: upgrade}`))
	all := chartOf(c.t, chartClaim("name: data"), chartConfigMap("name: given"), chartConfigMap("name: plain"))
	c.apply(c.manifest(all))
	c.awaitStatus("is revision 1")
	stayed := c.watch("pvc/data", "configmap/given")
	c.apply(c.manifest(all + ", set: {a: b}"))
	c.awaitStatus("is revision 2")
	c.apply(c.manifest(chartOf(c.t, chartConfigMap("name: other"))))
	c.awaitStatus("is revision 3")
	c.awaitGone("configmap/plain")
	c.awaitKept("ConfigMap upgrade/given (the release did not create it)")
	c.apply(c.manifest(all))
	c.awaitStatus("is revision 4")
	stayed()
}

// testChartAdopts lets the first installation fail in a hook, so that the release is reinstalled.
func testChartAdopts(c charts) {
	c.apply(chartClaim("name: data, namespace: adopted"))
	c.apply(chartConfigMap("name: mine, namespace: adopted"))
	stayed := c.watch("pvc/data", "configmap/mine")
	objects := []string{chartClaim("name: data"), chartConfigMap("name: mine"), chartConfigMap("name: plain")}
	c.apply(c.manifest(chartOf(c.t, append(objects, chartConfigMap("name: Invalid, annotations: {helm.sh/hook: post-install}"))...) + ", takeOwnership: true, backOffLimit: 0"))
	c.awaitStatus("failed post-install")
	c.apply(c.manifest(chartOf(c.t, objects...) + ", takeOwnership: true"))
	c.awaitStatus("is revision 1")
	stayed()
	c.remove()
	c.awaitGone("configmap/plain")
	stayed()
}

func testChartHooks(c charts) {
	const hook = `, annotations: {helm.sh/hook: "pre-install,pre-upgrade", helm.sh/hook-delete-policy: "before-hook-creation,hook-succeeded"}`
	c.apply(chartConfigMap("name: mine, namespace: hooks"))
	foreignStayed := c.watch("configmap/mine")
	chart := chartOf(c.t, chartClaim("name: data"+hook), chartConfigMap("name: mine"+hook), chartConfigMap("name: temporary"+hook), chartConfigMap("name: plain")) + `, serverSide: "false"`
	c.apply(c.manifest(chart))
	c.awaitStatus("is revision 1")
	stayed := c.watch("pvc/data")
	c.apply(c.manifest(chart + ", set: {a: b}"))
	c.awaitStatus("is revision 2")
	c.awaitGone("configmap/temporary")
	stayed()
	foreignStayed()
}
