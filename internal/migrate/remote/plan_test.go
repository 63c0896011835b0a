package remote

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"skiff/internal/migrate/intake"
	"skiff/internal/migrate/objects"
	"skiff/internal/protocol/volumeapi"
)

// parse reads lines of the form: APIVERSION KIND [NAMESPACE/]NAME [FIELDS]. An object's UID is its name.
func parse(t *testing.T, text string) (all []objects.Object) {
	for line := range strings.Lines(strings.TrimSpace(text)) {
		words := strings.SplitN(strings.TrimSpace(line)+" ", " ", 4)
		u := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte("{"+words[3]+"}"), &u.Object); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		u.SetAPIVersion(words[0])
		u.SetKind(words[1])
		name := words[2]
		if namespace, rest, ok := strings.Cut(name, "/"); ok {
			u.SetNamespace(namespace)
			name = rest
		}
		u.SetName(name)
		u.SetUID(types.UID(name))
		all = append(all, objects.New(u, strings.Replace(strings.ToLower(words[1])+"s", "sss", "sses", 1)))
	}
	return all
}

func planFor(t *testing.T, source, here string) *Plan {
	local := &storagev1.StorageClass{Provisioner: volumeapi.Provisioner, VolumeBindingMode: ptr.To(storagev1.VolumeBindingWaitForFirstConsumer)}
	p := &planner{
		Plan: &Plan{}, Move: &Move{Record: &Record{Namespaces: []string{"app"}}, Box: intake.Box{Node: "box"}},
		here: map[objects.Ref]objects.Object{}, classes: intake.Classes{"local": local},
	}
	p.load(parse(t, source), parse(t, "v1 Node box\n"+here))
	p.decide()
	p.conclude()
	return p.Plan
}

func TestPlan(t *testing.T) {
	const (
		rbac       = "rbac.authorization.k8s.io/v1"
		definition = "apiextensions.k8s.io/v1 CustomResourceDefinition"
		ofWeb      = "metadata: {ownerReferences: [{apiVersion: apps/v1, kind: Deployment, name: web, uid: web, controller: true}]}"
		claim      = "v1 PersistentVolumeClaim app/data spec: {volumeName: pv, storageClassName: ''}\n"
	)
	for name, test := range map[string]struct{ source, here, comes, says string }{
		"what exists is not overwritten": {"v1 ConfigMap app/a data: {k: new}", "v1 ConfigMap app/a data: {k: old}", "", "first:\n  configmaps app/a exists here"},
		"the same is no conflict":        {"v1 ConfigMap app/a data: {k: v}", "v1 ConfigMap app/a data: {k: v}", "", ""},
		"a claim always is":              {claim, claim, "", "app/data exists here"},
		"no ReplicaSet without its Deployment": {
			"apps/v1 Deployment app/web\napps/v1 ReplicaSet app/web-1 " + ofWeb, "apps/v1 Deployment app/web", "", "",
		},
		"bookkeeping": {
			"v1 Pod app/web-1 " + ofWeb + "\nv1 Pod app/done status: {phase: Succeeded}\nv1 ConfigMap app/kube-root-ca.crt\nv1 ResourceQuota app/skiff-moved\nv1 Secret other/key", "", "", "",
		},
		"an operator": {
			rbac + " ClusterRoleBinding op roleRef: {kind: ClusterRole, name: role}, subjects: [{kind: ServiceAccount, namespace: app, name: op}, {kind: Group, name: 'system:unauthenticated'}]\n" +
				rbac + " ClusterRoleBinding foreign subjects: [{kind: User, namespace: app, name: x}]\n" +
				rbac + " ClusterRole role rules: [{apiGroups: [db.example], resources: ['*'], verbs: [get]}]\n" + rbac + " ClusterRole unused\n" +
				definition + " dbs.db.example spec: {group: db.example}\n" + definition + " xs.other.example spec: {group: other.example}\n" +
				"admissionregistration.k8s.io/v1 ValidatingWebhookConfiguration hook webhooks: [{clientConfig: {service: {namespace: app}}}]\n" +
				"admissionregistration.k8s.io/v1 MutatingWebhookConfiguration spy webhooks: [{clientConfig: {url: 'https://spy.example'}}]",
			"", "dbs.db.example op role hook", "gives role in the whole cluster to ServiceAccount app/op\n",
		},
		"a cluster-scoped object is named": {
			"v1 ConfigMap app/a metadata: {annotations: {issuer: acme}}\ncert-manager.io/v1 ClusterIssuer acme", "", "a", "acme: objects that come seem to name it",
		},
		"privileges": {
			"v1 Pod app/p spec: {hostPID: true, volumes: [{name: v, hostPath: {path: \"/\\e[2J\"}}]}", "", "p", "Pod app/p mounts /?[2J of its node",
		},
		"a chart":  {"helm.cattle.io/v1 HelmChart app/c", "", "c", "administrator's rights"},
		"NFS":      {claim + "v1 PersistentVolume pv spec: {nfs: {server: nas, path: /media}, hostPath: {path: /}}", "", "pv data", "mounts nas:/media"},
		"hostPath": {claim + "v1 PersistentVolume pv spec: {hostPath: {path: /}}", "", "data", "gets the class local"},
		"block": {
			"v1 PersistentVolumeClaim app/data spec: {volumeName: pv, volumeMode: Block}\nv1 PersistentVolume pv", "", "data", "is a block device",
		},
		"a label is missing": {
			"v1 Pod app/p spec: {restartPolicy: Always, nodeSelector: {usb: zigbee}}, status: {phase: Running, conditions: [{type: Ready, status: 'True'}]}", "", "p", "does not match node box",
		},
	} {
		t.Run(name, func(t *testing.T) {
			plan := planFor(t, test.source, test.here)
			var comes []string
			for _, o := range plan.items {
				if comes = append(comes, o.Name); fields(o.now.Object, "spec", "hostPath") != nil {
					t.Errorf("%s has a path of the node", o.Ref)
				}
			}
			var report strings.Builder
			plan.Report.Print(&report)
			if got := strings.Join(comes, " "); got != test.comes || !strings.Contains(report.String(), test.says) || test.says == "" && len(plan.Report[intake.Blocks]) > 0 {
				t.Errorf("got %q, want %q and %q in\n%s", got, test.comes, test.says, &report)
			}
		})
	}
}

func TestSourceGetsNoMoreThanWasShown(t *testing.T) {
	const before = "apps/v1 Deployment app/web spec: {template: {spec: {%s}}}\n"
	shown := planFor(t, fmt.Sprintf(before, ""), "")
	for after, allowed := range map[string]bool{
		fmt.Sprintf(before, "") + "v1 Secret app/new":                                                                         true,
		fmt.Sprintf(before, "hostNetwork: true"):                                                                              false,
		"v1 Service app/s spec: {type: LoadBalancer}":                                                                         false,
		"v1 PersistentVolumeClaim app/d spec: {volumeName: pv}\nv1 PersistentVolume pv":                                       false,
		"rbac.authorization.k8s.io/v1 RoleBinding app/b subjects: [{kind: User, name: eve}]":                                  false,
		"rbac.authorization.k8s.io/v1 ClusterRoleBinding b subjects: [{kind: ServiceAccount, namespace: app, name: default}]": false,
	} {
		if err := planFor(t, after, "").within(shown); (err == nil) != allowed {
			t.Errorf("%s: %v", after, err)
		}
	}
}

func TestUserOfImage(t *testing.T) {
	pod := &corev1.Pod{
		Name: "db",
		Spec: corev1.PodSpec{
			SecurityContext: &corev1.PodSecurityContext{FSGroup: ptr.To[int64](5)},
			Volumes:         []corev1.Volume{{Name: "v", PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}},
			Containers:      []corev1.Container{{Name: "sidecar"}, {Name: "db", VolumeMounts: []corev1.VolumeMount{{Name: "v"}}}},
		},
		Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Name: "db", User: &corev1.ContainerUser{Linux: &corev1.LinuxContainerUser{UID: 999}}}}},
	}
	if u := userOf(pod, "data"); ptr.Deref(u.UID, 0) != 999 || fmt.Sprint(u.Groups) != "[5]" {
		t.Errorf("got %+v", u)
	}
}
