package security

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"skiff/internal/kube/identity"
	"skiff/test/e2e/host"
)

// exemptingPolicies refuse pods in the host's network, and some other writes in namespace a, and name the user. Like most
// policies, they exempt administrators.
const exemptingPolicies = `apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: no-host-network}
spec:
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}
  matchConditions: [{name: tenants, expression: "!('system:masters' in request.userInfo.groups)"}]
  validations:
  - expression: "!has(object.spec.hostNetwork) || !object.spec.hostNetwork"
    messageExpression: "'refused ' + request.userInfo.username + ' of ' + request.userInfo.groups.join(',')"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: others}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods/binding, persistentvolumeclaims]}
    - {apiGroups: [discovery.k8s.io], apiVersions: [v1], operations: [CREATE], resources: [endpointslices]}
  matchConditions: [{name: tenants, expression: "!('system:masters' in request.userInfo.groups)"}]
  validations: [{expression: "false", messageExpression: "'refused ' + request.userInfo.username"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: others}
spec: {policyName: others, validationActions: [Deny], matchResources: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: a}}}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: no-host-network}
spec: {policyName: no-host-network, validationActions: [Deny]}
`

// TestControllersAreNoAdministrators checks that a tenant cannot get past an admission policy by having a controller
// create the object, and that the policy sees upstream's users.
func TestControllersAreNoAdministrators(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	h.Kubectl("create", "namespace", "a")
	h.Kubectl("-n", "a", "create", "rolebinding", "admin", "--clusterrole=admin", "--user=mallory")
	create(t, h, exemptingPolicies)
	eventually(t, "the policy refuses the pod itself", func() error {
		r := h.Run("kubectl", "-n", "a", "--as=mallory", "run", "direct", "--image=box", "--dry-run=server", `--overrides={"spec":{"hostNetwork":true}}`)
		return lacks(r.Stderr, "refused mallory")
	})

	pod := func(restart string) string {
		return `template: {metadata: {labels: {app: $}}, spec: {hostNetwork: true, restartPolicy: ` + restart + `, containers: [{name: c, image: box}]}}`
	}
	const account, groups = "system:serviceaccount:kube-system:", " of system:serviceaccounts,system:serviceaccounts:kube-system,system:authenticated"
	set := "selector: {matchLabels: {app: $}}, " + pod("Always")
	cases := []struct{ name, version, kind, spec, user string }{
		{"job", "batch/v1", "Job", pod("Never"), account + "job-controller" + groups},
		{"cron", "batch/v1", "CronJob", `schedule: "* * * * *", jobTemplate: {spec: {` + pod("Never") + `}}`, account + "job-controller" + groups},
		{"deployment", "apps/v1", "Deployment", set, account + "replicaset-controller" + groups},
		{"stateful", "apps/v1", "StatefulSet", set, account + "statefulset-controller" + groups},
		{"daemon", "apps/v1", "DaemonSet", set, account + "daemon-set-controller" + groups},
		{"replication", "v1", "ReplicationController", pod("Always"), account + "replication-controller" + groups},
		{"service", "v1", "Service", "selector: {app: $}, ports: [{port: 80}]", account + "endpointslice-controller"},
		{"plain", "v1", "Pod", "containers: [{name: c, image: box}]", "system:kube-scheduler"},
		{"ephemeral", "v1", "Pod", `containers: [{name: c, image: box}],
			volumes: [{name: v, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}}}]`, account + "ephemeral-volume-controller"},
	}
	var objects []string
	for _, c := range cases {
		spec := strings.NewReplacer("$", c.name, "\n\t\t\t", " ").Replace(c.spec)
		objects = append(objects, fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {name: %s}\nspec: {%s}\n", c.version, c.kind, c.name, spec))
	}
	create(t, h, strings.Join(objects, "---\n"), "-n", "a", "--as=mallory")
	// The CronJob has missed a run, so the test need not wait for the next minute.
	h.Kubectl("-n", "a", "patch", "cronjob", "cron", "--subresource=status", "--type=merge", "-p", `{"status":{"lastScheduleTime":"2020-01-01T00:00:00Z"}}`)
	for _, c := range cases {
		eventually(t, c.name+" is refused as "+c.user, func() error {
			events := h.Kubectl("-n", "a", "get", "events", "-o", `jsonpath={range .items[*]}{.involvedObject.name} {.message}{"\n"}{end}`)
			for line := range strings.Lines(events) {
				if strings.HasPrefix(line, c.name) && strings.Contains(line, "refused "+c.user) {
					return nil
				}
			}
			return fmt.Errorf("the events are:\n%s", events)
		})
	}
	if pods := h.Kubectl("-n", "a", "get", "pods", "-o", "jsonpath={.items[*].metadata.name}"); pods != "ephemeral plain" {
		t.Errorf("the pods are %q", pods)
	}
	if got := h.Kubectl("-n", "a", "get", "replicasets", "--show-managed-fields", "-o", "jsonpath={.items[0].metadata.managedFields[0].manager}"); got != "kube-controller-manager" {
		t.Errorf("the manager of a ReplicaSet is %q", got)
	}
	h.Stop()
	_, events := auditLog(t, h)
	if i := slices.IndexFunc(events, func(e string) bool { return strings.HasPrefix(e, account) && !strings.Contains(e, " 4") }); i >= 0 {
		t.Errorf("the audit log has a controller's routine: %s", events[i])
	}
}

// TestControllerRoles checks that the roles of controllers are enforced, that the next leader restores them, and that
// the accounts give nothing to whoever may write Secrets in kube-system.
func TestControllerRoles(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.RefusesControllers = true
	h.Start("--disable-agent")
	h.Kubectl("-n", "kube-system", "wait", "--for=create", "serviceaccount/clusterrole-aggregation-controller", "--timeout=60s")
	for _, account := range []string{"clusterrole-aggregation-controller", "default"} {
		create(t, h, fmt.Sprintf(`{"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
			"metadata": {"name": %q, "annotations": {"kubernetes.io/service-account.name": %[1]q}}}`, account), "-n", "kube-system")
	}
	h.Kubectl("-n", "kube-system", "wait", "--for=jsonpath={.data.token}", "secret/default", "--timeout=60s")

	h.Kubectl("delete", "clusterrole", "system:controller:job-controller")
	eventually(t, "the authorizer has noticed", func() error {
		return lacks(h.Run("kubectl", "auth", "can-i", "create", "pods", "--as=system:serviceaccount:kube-system:job-controller").Stdout, "no")
	})
	h.Kubectl("create", "job", "j", "--image=box")
	eventually(t, "the log says what is wrong", func() error { return lacks(h.Log(), identity.RefusedMessage) })
	if pods := h.Kubectl("get", "pods", "-o", "name"); pods != "" {
		t.Errorf("the controller has created %s without a role", pods)
	}

	h.Stop()
	before := strings.Count(h.Log(), identity.RefusedMessage)
	h.Start("--disable-agent")
	eventually(t, "the Job has a pod", func() error { return lacks(h.Kubectl("get", "pods", "-o", "name"), "pod/j-") })
	if strings.Count(h.Log(), identity.RefusedMessage) > before {
		t.Error("a controller has started before its role was restored")
	}
	if token := h.Kubectl("-n", "kube-system", "get", "secret", "clusterrole-aggregation-controller", "-o", "jsonpath={.data.token}"); token != "" {
		t.Error("a Secret has got the token of a controller")
	}
}

// lacks returns an error unless text contains part.
func lacks(text, part string) error {
	if !strings.Contains(text, part) {
		return fmt.Errorf("no %q in %.2000q", part, text)
	}
	return nil
}
