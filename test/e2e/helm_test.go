package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"skiff/internal/protocol/helmchart"
	"skiff/runtime/containerd/bundle/bundletest"
	"skiff/test/e2e/host"
)

// packChart returns testdata/helm/app as an archive.
func packChart(t *testing.T, version string) string {
	t.Helper()
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	files := tar.NewWriter(compressed)
	description := fstest.MapFS{"app/Chart.yaml": {Data: []byte("{apiVersion: v2, name: app, version: " + version + "}")}}
	if err := errors.Join(files.AddFS(description), files.AddFS(os.DirFS("testdata/helm")), files.Close(), compressed.Close()); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// charts is a server, and the chart whose name is also that of its release's namespace.
type charts struct {
	*host.Host
	t    *testing.T
	name string
}

const staticChart = `chart: "` + helmchart.StaticURL + `charts/app-1.tgz"`

func (c charts) manifest(spec string) string {
	return fmt.Sprintf("{apiVersion: helm.cattle.io/v1, kind: HelmChart, metadata: {name: %s}, spec: {targetNamespace: %[1]s, createNamespace: true, %s}}\n", c.name, spec)
}

func (c charts) try(manifest string, flags ...string) host.Result {
	cmd := c.Command(c.t.Context(), "kubectl", append([]string{"apply", "-f", "-"}, flags...)...)
	cmd.Stdin = strings.NewReader("---\n" + manifest)
	return c.Finish(cmd)
}

func (c charts) apply(manifest string) {
	c.t.Helper()
	if r := c.try(manifest); r.Code != 0 {
		c.t.Fatal(r.Stderr)
	}
}

// await waits until the output of kubectl get contains a text.
func (c charts) await(want string, args ...string) {
	c.t.Helper()
	eventually(c.t, want, func() error {
		if r := c.Run("kubectl", append([]string{"get"}, args...)...); !strings.Contains(r.Stdout, want) {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	})
}

// awaitStatus waits for a text in the reason and the message of the condition Deployed.
func (c charts) awaitStatus(want string) {
	c.t.Helper()
	c.await(want, "helmchart", c.name, "-o", `jsonpath={range .status.conditions[?(@.type=="Deployed")]}{.reason}: {.message}{end}`)
}

func (c charts) awaitText(want string) {
	c.t.Helper()
	c.await("<"+want+">", "configmap", "settings", "-n", c.name, "-o", "jsonpath=<{.data.text}>")
}

func (c charts) uid() string {
	return c.Kubectl("get", "configmap", "settings", "-n", c.name, "-o", "jsonpath={.metadata.uid}")
}

func (c charts) awaitRevisions(want string) {
	c.t.Helper()
	c.await("<"+want+">", "secrets", "-n", c.name, "-l", "owner=helm", "-o", "jsonpath=<{.items[*].metadata.labels.status}>")
}

// serveOn serves HTTP on a host's loopback address until the test ends, and returns the address.
func serveOn(t *testing.T, h *host.Host, handler http.Handler) string {
	t.Helper()
	var l net.Listener
	if err := h.Inside(func() (err error) { l, err = net.Listen("tcp", "127.0.0.1:0"); return err }); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return l.Addr().String()
}

// TestHelm uses charts on a box without a network.
func TestHelm(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	write(t, filepath.Join(directory(t, h, "static/charts"), "app-1.tgz"), packChart(t, "1.0.0"))
	file := filepath.Join(directory(t, h, "manifests"), "shop.yaml")
	write(t, file, "---\n"+charts{h, t, "shop"}.manifest(staticChart))
	h.Start()
	t.Run("life", func(t *testing.T) { testChartLife(charts{h, t, "shop"}, file) })
	t.Run("settings", func(t *testing.T) { testChartSettings(charts{h, t, "settings"}) })
	t.Run("failures", func(t *testing.T) { testChartFailures(charts{h, t, "failures"}) })
	t.Run("tenant", func(t *testing.T) { testChartTenant(charts{h, t, "tenant"}) })
	t.Run("bundle", func(t *testing.T) { testBundle(charts{h, t, "bundle"}) })
	t.Run("foreign", func(t *testing.T) { testForeignCharts(charts{h, t, "foreign"}) })
	if log := h.Log(); strings.Count(log, "not applied") != 1 || strings.Contains(log, "controller=helm") {
		t.Errorf("the log must only warn of the one typo:\n%s", log)
	}
}

// testChartLife installs, upgrades, breaks and removes a chart with files in the data directory.
func testChartLife(c charts, file string) {
	c.awaitStatus("Deployed: app 1.0.0 is revision 1")
	c.awaitText("hello")
	c.await("from a file", "toys", "toy", "-n", c.name, "-o", "yaml")
	uid := c.uid()

	second, archive := strings.Replace(staticChart, "app-1", "app-2", 1), packChart(c.t, "2.0.0")
	write(c.t, filepath.Join(c.DataDir, "static/charts/app-2.tgz"), archive[:len(archive)/2])
	write(c.t, file, "---\n"+c.manifest(second+", set: {text: second}"))
	c.awaitStatus("InvalidChart: the archive is incomplete")
	write(c.t, filepath.Join(c.DataDir, "static/charts/app-2.tgz"), archive)
	c.awaitStatus("app 2.0.0 is revision 2")
	c.awaitText("second")

	write(c.t, file, "---\n"+c.manifest(second+", set: {text: 'null'}"))
	c.awaitStatus("UpgradeFailed: execution error at (app/templates/app.yaml")
	c.await("text is required", "events", "--field-selector", "involvedObject.kind=HelmChart,type=Warning")
	c.awaitRevisions("superseded deployed")
	write(c.t, file, "---\n"+strings.Replace(c.manifest(second), "HelmChart", "Helmchart", 1))
	c.await("Helmchart", "configmap", "skiff-manifest-problems", "-n", "kube-system", "-o", "yaml")
	if status := c.Run("skiff", "status").Stdout; !strings.Contains(status, file) {
		c.t.Errorf("skiff status does not name the file: %s", status)
	}
	c.await("<>", "helmchart", c.name, "-o", "jsonpath=<{.metadata.deletionTimestamp}>")
	if c.uid() != uid {
		c.t.Error("an object was replaced")
	}

	// A kind that is no longer served must not keep the release from being removed.
	c.Kubectl("delete", "crd", "toys.helm.example.com")
	if err := os.Remove(file); err != nil {
		c.t.Fatal(err)
	}
	c.Skiff("manifest", "remove", filepath.Base(file)) // an empty folder removes nothing
	c.Kubectl("wait", "--for=delete", "helmchart/"+c.name, "--timeout=60s")
	if left := c.Kubectl("get", "secrets,configmaps", "-n", c.name, "-o", "name"); left != "configmap/kube-root-ca.crt\n" {
		c.t.Errorf("left: %s", left)
	}
}

// testChartSettings checks that a release follows all that it depends on.
func testChartSettings(c charts) {
	content := "chartContent: " + base64.StdEncoding.EncodeToString([]byte(packChart(c.t, "3.0.0")))
	r := c.try(c.manifest(content + `, jobImage: helm, driver: configmap, valuesContent: "text: content", valuesSecrets: [{name: values, keys: [file]}]`))
	if !strings.Contains(r.Stderr, "Warning: spec.jobImage: has no effect") {
		c.t.Errorf("no warning: %s", r.Stderr)
	}
	c.awaitStatus("Secret values: does not exist")
	for _, text := range []string{"secret", "rotated"} {
		c.apply(`{apiVersion: v1, kind: Secret, metadata: {name: values}, stringData: {file: "text: ` + text + `"}}`)
		c.awaitText(text)
	}
	c.apply(`{apiVersion: helm.cattle.io/v1, kind: HelmChartConfig, metadata: {name: settings}, spec: {values: {text: config}}}`)
	c.awaitText("config")
	c.awaitStatus("revision 3")
	if r := c.try(c.manifest(content)); !strings.Contains(r.Stderr, "spec.driver cannot be changed") {
		c.t.Errorf("another driver: %s", r.Stderr)
	}

	c.Kubectl("delete", "configmaps", "-n", c.name, "-l", "owner=helm")
	c.awaitStatus("revision 1")

	// Another chart for the same release neither changes nor removes it.
	if r := c.try(c.manifest(staticChart+", driver: configmap"), "-n", "kube-system"); r.Code != 0 {
		c.t.Fatal(r.Stderr)
	}
	c.await("Conflict", "helmcharts", "-n", "kube-system")
	c.Kubectl("delete", "helmchart", c.name, "-n", "kube-system")
	c.Kubectl("annotate", "helmchart", c.name, helmchart.UnmanagedAnnotation+"=")
	c.Kubectl("delete", "helmchart", c.name)
	c.awaitText("config")
}

func testChartFailures(c charts) {
	repo := "chart: app, repo: http://" + serveOn(c.t, c.Host, http.FileServerFS(fstest.MapFS{
		"login/index.yaml": {Data: []byte("<html>Sign in</html>")},
		"index.yaml":       {Data: []byte("entries:\n  app:\n  - {version: 4.0.0, urls: [app.tgz]}\n")},
		"app.tgz":          {Data: []byte(packChart(c.t, "4.0.0"))},
	}))
	c.apply(c.manifest(strings.Replace(staticChart, "charts/app-1.tgz", "../api/v1/secrets", 1)))
	c.awaitStatus("InvalidChart: spec.chart must name a file in the directory static")
	c.apply(c.manifest(repo + "/login"))
	c.awaitStatus("this is not the index of a chart repository")
	c.apply(c.manifest(repo + ", timeout: 500ms, backOffLimit: 0, set: {endless: 'true'}"))
	c.awaitStatus("TimedOut")
	c.apply(c.manifest(repo + ", set: {immutable: 'true'}"))
	c.awaitStatus("app 4.0.0 is revision 1")
	uid := c.uid()

	// The policy reinstall does not remove a release for a chart that it could not install.
	c.apply(c.manifest(repo + ", failurePolicy: reinstall, set: {immutable: 'true', label: 'not valid'}"))
	c.awaitStatus("the failed release stays")
	c.apply(c.manifest(repo + ", failurePolicy: reinstall, set: {immutable: 'true', typo: 'true'}"))
	c.awaitStatus(`unknown field "dta"`)
	c.apply(c.manifest(repo + ", failurePolicy: abort, set: {immutable: 'true'}"))
	c.awaitStatus("Aborted")
	c.apply(c.manifest(repo + ", failurePolicy: retry, set: {immutable: 'true'}"))
	c.awaitStatus("Deployed: app 4.0.0 is revision 3")
	// By default, a release that has worked is never removed: neither while it fails, nor when the mistake is corrected.
	c.apply(c.manifest(repo + ", set: {immutable: 'true', text: rejected}"))
	c.awaitStatus("immutable")
	c.apply(c.manifest(repo + ", set: {immutable: 'true'}"))
	c.awaitStatus("Deployed: app 4.0.0 is revision")
	if c.uid() != uid {
		c.t.Error("an object was replaced")
	}
	c.apply(c.manifest(repo + ", failurePolicy: reinstall, set: {immutable: 'true', text: replaced}"))
	c.awaitText("replaced")
	c.awaitStatus("Deployed: app 4.0.0 is revision 1")
}

// testChartTenant checks that all rights in a namespace do not lead to those of the administrator.
func testChartTenant(c charts) {
	c.apply(`{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: ann}, roleRef: {kind: ClusterRole, name: cluster-admin}, subjects: [{kind: User, name: ann}]}`)
	c.Kubectl("auth", "can-i", "create", "helmcharts", "--as=ann")
	for _, manifest := range []string{c.manifest(staticChart), `{apiVersion: helm.cattle.io/v1, kind: HelmChartConfig, metadata: {name: failures}}`} {
		if r := c.try(manifest, "--as=ann"); !strings.Contains(r.Stderr, "in kube-system") {
			c.t.Errorf("%s: %s", manifest, r.Stdout+r.Stderr)
		}
	}
	for _, args := range [][]string{
		{"patch", "helmchart", "failures", "--type=merge", "-p", `{"spec": {"targetNamespace": "kube-system"}}`},
		{"get", "--raw", "/static/charts/app-1.tgz"},
	} {
		if r := c.Run("kubectl", append(args, "--as=ann")...); !strings.Contains(r.Stderr, "Forbidden") {
			c.t.Errorf("%v: %s", args, r.Stdout+r.Stderr)
		}
	}
	testForgedRecord(c)
}

// testForgedRecord changes Helm's record as the tenant of the release's namespace can, so that it lists an object
// of somebody else, and has a hook.
func testForgedRecord(c charts) {
	c.name = "forged"
	chart := "chartContent: " + base64.StdEncoding.EncodeToString([]byte(packChart(c.t, "1.0.0")))
	c.apply(c.manifest(chart))
	c.awaitStatus("is revision 1")
	c.Kubectl("create", "configmap", "victim", "-n", "kube-system")
	const configMap = "{apiVersion: v1, kind: ConfigMap, metadata: {namespace: kube-system, name: %s}}"
	c.forgeRecord(1, func(record map[string]any) {
		record["manifest"] = record["manifest"].(string) + "\n---\n# forged\n" + fmt.Sprintf(configMap, "victim")
	})
	c.apply(c.manifest(chart + ", set: {text: second}"))
	c.awaitStatus("is revision 2")
	c.forgeRecord(2, func(record map[string]any) {
		record["hooks"] = []any{map[string]any{"name": "hook", "kind": "ConfigMap", "events": []string{"pre-delete"}, "manifest": "# forged\n" + fmt.Sprintf(configMap, "hook")}}
	})
	c.Kubectl("delete", "helmchart", c.name, "--timeout=60s")
	if got := c.Kubectl("get", "configmap", "victim", "hook", "-n", "kube-system", "--ignore-not-found", "-o", "name"); got != "configmap/victim\n" {
		c.t.Errorf("kube-system has %q", got)
	}
	c.await("hooks for the deletion are left out", "events", "--field-selector", "involvedObject.name="+c.name)
}

// forgeRecord changes a revision, which is JSON with gzip in base64.
func (c charts) forgeRecord(revision int, change func(map[string]any)) {
	check := func(err error) {
		if err != nil {
			c.t.Fatal(err)
		}
	}
	name := fmt.Sprintf("sh.helm.release.v1.%s.v%d", c.name, revision)
	stored := c.Kubectl("get", "secret", name, "-n", c.name, "-o", "go-template={{base64decode .data.release}}")
	unzipped, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(stored)))
	check(err)
	var record map[string]any
	check(json.NewDecoder(unzipped).Decode(&record))
	change(record)
	text, err := json.Marshal(record) // Helm also reads it without gzip
	check(err)
	c.Kubectl("patch", "secret", name, "-n", c.name, "-p", fmt.Sprintf(`{"stringData": {"release": %q}}`, base64.StdEncoding.EncodeToString(text)))
}

// testBundle runs a chart's hook from an image whose registry is gone.
func testBundle(c charts) {
	var gone atomic.Bool
	images := bundletest.Registry{}
	images.Add("v1", bundletest.Must(tarball.ImageFromPath(host.WriteArchive(c.t, c.Dir, host.BoxImage), nil)))
	image := serveOn(c.t, c.Host, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if gone.Load() {
			http.NotFound(w, r)
		} else {
			images.ServeHTTP(w, r)
		}
	})) + "/box:v1"
	file, manifest := filepath.Join(c.Dir, "chart.yaml"), c.manifest(staticChart+", set: {hookImage: '"+image+"'}")
	write(c.t, file, "---\n"+manifest)
	archive := filepath.Join(directory(c.t, c.Host, "images"), "bundle.tar.zst")
	if got := c.Skiff("images", "bundle", "--dry-run", file); got != image+"\n" {
		c.t.Errorf("a dry run has found %q", got)
	}
	if got := c.Skiff("images", "bundle", archive, file); got != image+"\n" {
		c.t.Errorf("bundled %q", got)
	}
	gone.Store(true)
	eventually(c.t, "the archive is imported", func() error {
		if list := c.Skiff("images", "list"); !strings.Contains(list, image) {
			return errors.New(list)
		}
		return nil
	})
	c.Import(archive)
	write(c.t, filepath.Join(filepath.Dir(archive), "half.tar"), "not all of it")
	eventually(c.t, "skiff status shows a broken archive", func() error {
		if status := c.Run("skiff", "status", "-o", "json").Stdout; !strings.Contains(status, "half.tar") {
			return errors.New(status)
		}
		return nil
	})
	c.apply(manifest)
	c.awaitStatus("Deployed")
	c.await("Completed", "pods", "-n", c.name)
}

// testForeignCharts checks that Skiff neither restricts nor claims charts once someone else has replaced their definition.
func testForeignCharts(c charts) {
	c.Kubectl("annotate", "crd", "helmcharts.helm.cattle.io", "skiff.io/digest-")
	if r := c.try(c.manifest(staticChart), "--as=ann"); r.Code != 0 {
		c.t.Fatal(r.Stderr)
	}
	// By the time that the controller has let go of a chart, it has seen the earlier one.
	c.Kubectl("label", "helmchart", "failures", "changed=yes")
	c.await("<>", "helmcharts", "-o", `jsonpath=<{.items[?(@.metadata.name!="bundle")].metadata.finalizers}>`)
}

// TestHelmServers kills the leader during an installation and during an upgrade. Only a follower has the archive at first.
func TestHelmServers(t *testing.T) {
	t.Parallel()
	cluster := newTrio(t, "--disable-agent")
	for i, step := range []struct{ pending, done string }{{"pending-install", "deployed"}, {"deployed pending-upgrade", "superseded failed deployed"}} {
		leader, others := cluster.leader(t, cluster.servers[0])
		c := charts{others[0], t, "shop"}
		write(t, filepath.Join(directory(t, c.Host, "static/charts"), "app-1.tgz"), packChart(t, "1.0.0"))
		// Without nodes, the hook never ends.
		c.apply(c.manifest(staticChart + ", set: {hookImage: none}"))
		c.awaitRevisions(step.pending)
		c.apply(c.manifest(fmt.Sprintf("%s, set: {text: step%d}", staticChart, i)))
		leader.Kill()
		c.awaitText(fmt.Sprint("step", i))
		c.awaitStatus("Deployed")
		c.awaitRevisions(step.done)
		if left := leader.Processes(); len(left) > 0 {
			t.Errorf("still running: %v", left)
		}
		if i == 0 {
			leader.Start("--disable-agent")
			cluster.awaitServers(t, c.Host, allVote)
		}
	}
}
