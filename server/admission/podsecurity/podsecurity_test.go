package podsecurity

import (
	"context"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"

	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

func namespace(labels ...string) *corev1.Namespace {
	n := &corev1.Namespace{Name: "shop", Labels: map[string]string{}}
	for i := 0; i < len(labels); i += 2 {
		n.Labels["pod-security.kubernetes.io/"+labels[i]] = labels[i+1]
	}
	return n
}

func privileged(image string) *corev1.Pod {
	return &corev1.Pod{Namespace: "shop", Name: "p", Spec: corev1.PodSpec{Containers: []corev1.Container{
		{Name: "c", Image: image, SecurityContext: &corev1.SecurityContext{Privileged: new(true)}},
	}}}
}

// validate returns the warnings and the error.
func validate(t *testing.T, ns *corev1.Namespace, op admission.Operation, resource string, obj, old runtime.Object) (string, error) {
	t.Helper()
	p := New(Config{},
		func(context.Context, string) (*corev1.Namespace, error) { return ns, nil },
		func(string) ([]*corev1.Pod, error) {
			other := privileged("i")
			other.Name = "a"
			return []*corev1.Pod{privileged("i"), other}, nil
		},
	)
	a := at.Write(op, resource, obj, old, at.Bob())
	var warnings []string
	a.Warn = func(s string) { warnings = append(warnings, s) }
	err := p.Validate(t.Context(), a)
	return strings.Join(warnings, "\n"), err
}

const violation = `PodSecurity "baseline:latest": privileged (container "c" must not set securityContext.privileged=true)`

func TestPods(t *testing.T) {
	for name, tc := range map[string]struct {
		ns        *corev1.Namespace
		op        admission.Operation
		resource  string
		obj, old  *corev1.Pod
		err, warn string
	}{
		"no labels":       {namespace(), admission.Create, "pods", privileged("i"), nil, "", ""},
		"enforced":        {namespace("enforce", "baseline"), admission.Create, "pods", privileged("i"), nil, `pods "p" is forbidden: violates ` + violation, ""},
		"warned":          {namespace("warn", "baseline"), admission.Create, "pods", privileged("i"), nil, "", "would violate " + violation},
		"status":          {namespace("enforce", "baseline"), admission.Update, "pods/status", privileged("i"), privileged("i"), "", ""},
		"nothing matters": {namespace("enforce", "baseline"), admission.Update, "pods", privileged("i"), privileged("i"), "", ""},
		"image changed":   {namespace("enforce", "baseline"), admission.Update, "pods", privileged("j"), privileged("i"), "violates " + violation, ""},
	} {
		var old runtime.Object
		if tc.old != nil {
			old = tc.old
		}
		warn, err := validate(t, tc.ns, tc.op, tc.resource, tc.obj, old)
		at.Check(t, name, err, tc.err)
		if warn != tc.warn {
			t.Errorf("%s: warnings %q", name, warn)
		}
	}
}

func TestTemplateIsWarnedOnly(t *testing.T) {
	d := &appsv1.Deployment{Namespace: "shop", Name: "d", Spec: appsv1.DeploymentSpec{Template: corev1.PodTemplateSpec{Spec: privileged("i").Spec}}}
	warn, err := validate(t, namespace("enforce", "baseline", "warn", "baseline"), admission.Create, "deployments.apps", d, nil)
	at.Check(t, "deployment", err, "")
	if warn != "would violate "+violation {
		t.Errorf("warnings %q", warn)
	}
}

func TestNamespaces(t *testing.T) {
	_, err := validate(t, nil, admission.Create, "namespaces", namespace("enforce", "strict"), nil)
	at.Check(t, "unknown level", err, `metadata.labels[pod-security.kubernetes.io/enforce]: Invalid value: "strict": must be one of privileged, baseline, restricted`)
	warn, err := validate(t, nil, admission.Update, "namespaces", namespace("enforce", "baseline"), namespace())
	at.Check(t, "stricter", err, "")
	if warn != "existing pods in namespace \"shop\" violate the new PodSecurity enforce level \"baseline:latest\"\na (and 1 other pod): privileged" {
		t.Errorf("warnings %q", warn)
	}
	warn, _ = validate(t, nil, admission.Update, "namespaces", namespace("enforce", "baseline"), namespace("enforce", "restricted"))
	if warn != "" {
		t.Errorf("warnings for a less strict standard: %q", warn)
	}
}

// TestDefaults tests a default standard for all namespaces. Only a namespace's labels and the
// exemptions override it.
func TestDefaults(t *testing.T) {
	file, err := Parse([]byte(`apiVersion: pod-security.admission.config.k8s.io/v1
kind: PodSecurityConfiguration
defaults: {enforce: baseline}
exemptions: {usernames: [builder], namespaces: [ci], runtimeClasses: [kata]}
`))
	if err != nil {
		t.Fatal(err)
	}
	flag, err := Enforce("baseline")
	if err != nil {
		t.Fatal(err)
	}
	kata := privileged("i")
	kata.Spec.RuntimeClassName = new("kata")
	free := map[string]string{"pod-security.kubernetes.io/enforce": "privileged"}
	for _, c := range []struct {
		what, namespace string
		cfg             Config
		labels          map[string]string
		user            string
		pod             *corev1.Pod
		refused         bool
	}{
		{"no configuration", "shop", Config{}, nil, "bob", privileged("i"), false},
		{"file", "shop", file, nil, "bob", privileged("i"), true},
		{"file, labels", "shop", file, free, "bob", privileged("i"), false},
		{"file, exempt namespace", "ci", file, nil, "bob", privileged("i"), false},
		{"file, exempt user", "shop", file, nil, "builder", privileged("i"), false},
		{"file, exempt runtime class", "shop", file, nil, "bob", kata, false},
		{"flag", "shop", flag, nil, "bob", privileged("i"), true},
		{"flag, the system's", "kube-system", flag, nil, "bob", privileged("i"), false},
	} {
		p := New(c.cfg, func(_ context.Context, name string) (*corev1.Namespace, error) {
			return &corev1.Namespace{Name: name, Labels: c.labels}, nil
		}, nil)
		c.pod.Namespace = c.namespace
		err := p.Validate(t.Context(), at.Write(admission.Create, "pods", c.pod, nil, &user.DefaultInfo{Name: c.user}))
		if (err != nil) != c.refused {
			t.Errorf("%s: %v", c.what, err)
		}
	}
	if _, err := Enforce("strict"); err == nil {
		t.Error("accepted an unknown standard")
	}
}

func TestExemptNamespaceIsWarned(t *testing.T) {
	cfg, err := Enforce("baseline")
	if err != nil {
		t.Fatal(err)
	}
	ns := namespace("enforce", "restricted")
	ns.Name = "kube-system"
	a := at.Write(admission.Create, "namespaces", ns, nil, at.Bob())
	var told string
	a.Warn = func(s string) { told = s }
	at.Check(t, "namespace", New(cfg, nil, nil).Validate(t.Context(), a), "")
	if want := `namespace "kube-system" is exempt from Pod Security, and the policy (enforce=restricted:latest) will be ignored`; told != want {
		t.Errorf("got warnings %q\nwant %q", told, want)
	}
}
