package podoptions_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"skiff/internal/kube/podoptions"
	"skiff/internal/protocol/containeroptions"
)

func parse[T any](t *testing.T, text string) (value T) {
	t.Helper()
	if err := yaml.UnmarshalStrict([]byte(text), &value); err != nil {
		t.Fatal(err)
	}
	return value
}

func TestOptionsGrantNothingNew(t *testing.T) {
	const mounts = `
volumes: [{name: dev, hostPath: {path: /dev/dri}}, {name: shm, hostPath: {path: /dev/shm/x}}, {name: dir, hostPath: {path: /srv}}, {name: claim, persistentVolumeClaim: {claimName: c}}, {name: secret, secret: {}},
  {name: empty, emptyDir: {}}, {name: memory, emptyDir: {medium: Memory}}]
containers: [{name: c, volumeMounts: [
  {name: dev, mountPath: /dev}, {name: dev, mountPath: /sub, subPath: x}, {name: shm, mountPath: /shm}, {name: dir, mountPath: /dir},
  {name: dir, mountPath: /ro, readOnly: true}, {name: claim, mountPath: /claim, readOnly: true}, {name: secret, mountPath: /secret},
  {name: empty, mountPath: /empty}, {name: memory, mountPath: /memory}]}]`
	const plain, admin = "containers: [{name: c}]", "containers: [{name: c, securityContext: {capabilities: {add: [NET_ADMIN, SYS_RESOURCE]}}}]"
	for _, c := range []struct{ options, spec, want string }{
		{`{"devices":["/dev"],"fill":["/dir","/claim"],"imageVolumes":"/claim","existing":["/ro"]}`, mounts, ""},
		{`{"devices":["/dir"]}`, mounts, "hostPath in /dev"},
		{`{"devices":["/shm"]}`, mounts, "hostPath in /dev"},
		{`{"devices":["/sub"]}`, mounts, "hostPath in /dev"},
		{`{"devices":["/claim"]}`, mounts, "hostPath in /dev"},
		{`{"tmpfs":["/claim"]}`, mounts, "in memory"},
		{`{"fill":["/ro"]}`, mounts, "may write to"},
		{`{"fill":["/etc/hosts"]}`, mounts, "may write to"},
		{`{"imageVolumes":"/secret"}`, mounts, "may write to"},
		{`{"fill":["/memory"]}`, mounts, "not in memory"},
		{`{"fill":["/empty"]}`, mounts + "\nsecurityContext: {runAsNonRoot: true}", ""},
		{`{"fill":["/dir"]}`, mounts + "\nsecurityContext: {runAsNonRoot: true}", "runAsNonRoot"},
		{`{"imageVolumes":"/claim"}`, mounts + "\nsecurityContext: {runAsNonRoot: true}", "runAsNonRoot"},
		{`{"user":"root"}`, plain + "\nsecurityContext: {runAsNonRoot: true}", "runAsNonRoot"},
		{`{"user":"root"}`, "containers: [{name: c, securityContext: {runAsUser: 5}}]", "runAsUser"},
		{`{"user":"me:root"}`, plain, "not the name"},
		{`{"group":"root"}`, plain + "\nsecurityContext: {runAsGroup: 5}", "runAsGroup"},
		{`{"groups":["disk"]}`, plain + "\nsecurityContext: {supplementalGroupsPolicy: Strict}", "Strict"},
		{`{"sysctls":{"net.ipv4.ip_forward":"1"},"ulimits":{"rtprio":[1,1]}}`, admin, ""},
		{`{"sysctls":{"net.ipv4.ip_forward":"1"}}`, plain, "NET_ADMIN"},
		{`{"sysctls":{"net.core.somaxconn":"1"}}`, plain + "\nhostNetwork: true", "pod's own"},
		{`{"sysctls":{"kernel.core_pattern":"|x"}}`, admin, "securityContext.sysctls"},
		{`{"sysctls":{"net.ipv4.conf./../../../kernel/x":"1"}}`, admin, "securityContext.sysctls"},
		{`{"ulimits":{"rtprio":[1,1]}}`, plain, "SYS_RESOURCE"},
		{`{"ulimits":{"nofile":[-1,1]}}`, plain, "soft limit"},
		{`{"hosts":{"a\n1.1.1.1 b":"::1"}}`, plain, "valid name"},
		{`{"dependsOn":[{"app":"db"}]}`, plain, "condition"},
		{`{"privileged":true}`, plain, "unknown field"},
		{`{}`, "containers: [{name: other}]", "no container"},
	} {
		_, err := podoptions.Check(map[string]string{containeroptions.Prefix + "c": c.options}, new(parse[corev1.PodSpec](t, c.spec)), "c")
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.options, err, c.want)
		}
	}
}

func TestIsMet(t *testing.T) {
	const before, after = `startedAt: "2026-01-01T00:00:00Z"`, `startedAt: "2026-01-03T00:00:00Z"`
	for status, want := range map[string]string{
		"state: {waiting: {}}":                                  "",
		"state: {running: {}}":                                  "Started",
		"state: {running: {}}, ready: true":                     "Started Healthy",
		"state: {terminated: {" + after + "}}":                  "Started Completed",
		"state: {terminated: {" + before + "}}":                 "",
		"lastState: {terminated: {exitCode: 1, " + after + "}}": "Started",
	} {
		pod := parse[corev1.Pod](t, `status: {conditions: [{type: PodReadyToStartContainers, status: "True", lastTransitionTime: "2026-01-02T00:00:00Z"}], containerStatuses: [{name: db, `+status+`}]}`)
		for _, condition := range []string{containeroptions.Started, containeroptions.Healthy, containeroptions.Completed} {
			d := containeroptions.Dependency{App: "db", Condition: condition}
			if got := podoptions.IsMet(d, []*corev1.Pod{&pod}); got != strings.Contains(want, condition) || podoptions.IsMet(d, []*corev1.Pod{&pod, {}}) {
				t.Errorf("%s is %s: %v; or a replica that has not started does not count", status, condition, got)
			}
		}
	}
}
