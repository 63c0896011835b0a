package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"skiff/test/e2e/host"
)

// TestFSGroup checks that the private directory of a database stays private while its pod runs.
func TestFSGroup(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	h.ImportBox()
	apply := func(manifest string) {
		file := filepath.Join(h.Dir, "object.yaml")
		write(t, file, "---\n"+manifest)
		h.Kubectl("apply", "-f", file)
	}
	start := func(name string) {
		apply(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s}, spec: {securityContext: {fsGroup: 70}, terminationGracePeriodSeconds: 0,
  containers: [{name: main, image: %q, command: [sleep, "3600"], volumeMounts: [{name: data, mountPath: /data}, {name: config, mountPath: /config}]}],
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}, {name: config, configMap: {name: kube-root-ca.crt}}]}}`, name, host.BoxImage))
		h.Kubectl("wait", "--for=condition=Ready", "pod/"+name, "--timeout=60s")
	}
	expect := func(pod, command, want string) {
		t.Helper()
		if got := h.Kubectl("exec", pod, "--", "sh", "-c", command); got != want+"\n" {
			t.Errorf("%s in pod %s: %q, want %s", command, pod, got, want)
		}
	}
	const mode = "stat -c '%a %g' /data/db"
	apply(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}`)
	start("first")
	expect("first", "mkdir /data/db && chmod 700 /data/db && chmod g-s /data/db && "+mode, "700 70")
	expect("first", "stat -c %g /config", "70")

	h.Stop()
	h.Start()
	h.Kubectl("annotate", "pv", "--all", "pv.beta.kubernetes.io/gid=71")
	start("second")
	expect("second", mode, "700 70")
	expect("second", "id -G", "0 70 71")

	h.Kubectl("delete", "pods", "--all")
	eventually(t, "the volume is released", func() error {
		if left, _ := filepath.Glob(filepath.Join(h.DataDir, "*/pods/*/mounted")); len(left) > 0 {
			return fmt.Errorf("left: %v", left)
		}
		return nil
	})
	start("third")
	expect("third", mode, "2770 70")
}
