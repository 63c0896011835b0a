package e2e

import (
	"archive/tar"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// TestSupport plants secrets on a box and in its cluster, and looks for them in the archives for bug
// reports, with and without a running server.
func TestSupport(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	appendTo := func(path, text string) {
		before, _ := os.ReadFile(path)
		write(t, path, string(before)+text)
	}
	appendTo(h.ConfigFile, "# token: planted-comment\nbackup-s3-secret-key: planted-setting\nbackup-s3-access-key: planted-too\n")
	h.Start()
	h.ImportBox()
	manifest := filepath.Join(h.Dir, "planted.yaml")
	write(t, manifest, plantedObjects)
	h.Kubectl("apply", "-f", manifest)
	h.Kubectl("wait", "--for=jsonpath={.status.phase}=Failed", "pod/leaky", "--timeout=60s")
	// These fail with errors that quote a command, a variable, a path and a URL, none of which is in a Secret.
	for _, name := range []string{"command", "variable", "path"} {
		eventually(t, "the pod "+name+" has failed", func() error {
			if text := h.Kubectl("describe", "pod", name); !strings.Contains(text, "Warning") {
				return errors.New(text)
			}
			return nil
		})
	}
	h.Run("kubectl", "create", "configmap", "hooked", "--namespace=kube-public")
	// The error of this chart quotes a value that is in no Secret.
	chart := charts{h, t, "leaky"}
	chart.apply(chart.manifest("chartContent: " + base64.StdEncoding.EncodeToString([]byte(packChart(t, "1.0.0"))) + ", backOffLimit: 0, set: {label: 'planted value'}"))
	chart.awaitStatus("planted value")
	token := h.Token()
	secrets := []string{
		"planted", base64.StdEncoding.EncodeToString([]byte("planted-secret")), "PRIVATE KEY",
		token[strings.LastIndex(token, ".")+1:], strings.Fields(h.Skiff("backup", "passphrase"))[0], h.Kubectl("create", "token", "default")[:150],
	}
	appendTo(filepath.Join(h.Dir, "log"), "a careless line: planted-secret planted-setting https://me:planted-url@example.com "+strings.Join(secrets[3:5], " ")+" "+h.Kubectl("create", "token", "default")+"\n")

	check := func(name string, wanted map[string]string) {
		t.Helper()
		h.Skiff("support", filepath.Join(h.Dir, name))
		files := readTarGz(t, filepath.Join(h.Dir, name))
		for file, text := range files {
			for _, secret := range secrets {
				if at := strings.Index(text, secret); at >= 0 {
					t.Errorf("%s: %s has a secret: %.200s", name, file, text[max(0, at-100):])
				}
			}
		}
		for file, want := range wanted {
			if text := files["skiff-support/"+file]; !strings.Contains(text, want) {
				t.Errorf("%s: %s lacks %q: %.2000s\nmissing: %s", name, file, want, text, files["skiff-support/missing.txt"])
			}
		}
		t.Logf("%s has %d files; missing:\n%s", name, len(files), files["skiff-support/missing.txt"])
	}
	check("running.tar.gz", map[string]string{
		"skiff.log": " line: [redacted]", "config.txt": "node-name: box", "version.txt": "kubernetes", "status.txt": "the Helm chart default/leaky has failed", "check.txt": "kernel",
		"cluster/pods.jsonl": `"exitCode":3`, "cluster/nodes.jsonl": "kubeletVersion", "cluster/events.jsonl": "executable file not found",
		"cluster/servers.json": `"leader":true`, "cluster/metrics.txt": "go_goroutines", "box/system.txt": "MemTotal",
		"cluster/helmcharts.jsonl": "InstallFailed", "cluster/validatingwebhookconfigurations.jsonl": "hook.example.com",
	})
	h.Stop()
	appendTo(h.ConfigFile, "tokn: planted-typo\n")
	check("stopped.tar.gz", map[string]string{"status.txt": "it was stopped", "state.json": "stopped", "config.txt": "node-name: box", "missing.txt": "cluster/: "})
	appendTo(h.ConfigFile, "token: [planted-invalid\n")
	h.Skiff("support", "--data-dir", h.DataDir, filepath.Join(h.Dir, "invalid.tar.gz"))
	for file, text := range readTarGz(t, filepath.Join(h.Dir, "invalid.tar.gz")) {
		if strings.Contains(text, "planted") {
			t.Errorf("%s quotes an invalid configuration: %s", file, text)
		}
	}
	write(t, h.ConfigFile, "data-dir: "+h.DataDir+"\nwrite-kubeconfig: "+h.Kubeconfig+"\n")
}

func readTarGz(t *testing.T, path string) map[string]string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	unzipped, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for r := tar.NewReader(unzipped); ; {
		header, err := r.Next()
		if err == io.EOF {
			return files
		}
		var data []byte
		if err == nil {
			data, err = io.ReadAll(r)
		}
		if err != nil {
			t.Fatal(err)
		}
		files[header.Name] = string(data)
	}
}

const plantedObjects = `
apiVersion: v1
kind: Secret
metadata: {name: database}
stringData: {password: planted-secret}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {dsn: planted-config-map}
---
apiVersion: v1
kind: Event
metadata: {name: careless}
involvedObject: {kind: Pod, name: leaky, namespace: default}
reason: Careless
message: it was planted-secret
---
apiVersion: v1
kind: Pod
metadata: {name: command}
spec: {restartPolicy: Never, containers: [{name: box, image: "skiff.test/box:v1", command: ["planted-command --password planted-word"]}]}
---
apiVersion: v1
kind: Pod
metadata: {name: variable}
spec: {restartPolicy: Never, containers: [{name: box, image: "skiff.test/box:v1", env: [{name: DSN, value: "planted-before\0planted-after"}]}]}
---
apiVersion: v1
kind: Pod
metadata: {name: path}
spec:
  volumes: [{name: data, hostPath: {path: /planted-path, type: Directory}}]
  containers: [{name: box, image: "skiff.test/box:v1", volumeMounts: [{name: data, mountPath: /planted-mount}]}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: hook}
webhooks:
  - name: hook.example.com
    clientConfig: {url: "https://127.0.0.1:1/planted-hook"}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-public}}
    failurePolicy: Ignore
    sideEffects: None
    admissionReviewVersions: [v1]
---
apiVersion: v1
kind: Pod
metadata: {name: leaky, annotations: {note: planted-annotation}, labels: {name: planted-label}}
spec:
  restartPolicy: Never
  containers:
    - name: box
      image: skiff.test/box:v1
      command: [sh, -c, "echo planted-output; exit 3"]
      args: [planted-argument]
      env: [{name: DSN, value: planted-variable}]
      terminationMessagePolicy: FallbackToLogsOnError
      readinessProbe: {httpGet: {port: 80, httpHeaders: [{name: X-Key, value: planted-header}]}}
`
