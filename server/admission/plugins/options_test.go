package plugins

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for want, o := range map[string]Options{
		"": {Enable: []string{"NodeRestriction", "AlwaysPullImages", "SkiffCertificateRecords"}, Disable: []string{"DefaultStorageClass", "ValidatingAdmissionWebhook"}},
		`enable-admission-plugins: unknown admission plugin "ImagePolicyWebhook", expected one of NamespaceLifecycle,`: {Enable: []string{"ImagePolicyWebhook"}},
		"disable-admission-plugins: Priority is in enable-admission-plugins as well":                                   {Enable: []string{"Priority"}, Disable: []string{"Priority"}},
		"disable-admission-plugins: NodeRestriction cannot be disabled, the cluster is not secure without it":          {Disable: []string{"NodeRestriction"}},
	} {
		got := ""
		if err := errors.Join(o.Check()...); err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}

func TestIsOn(t *testing.T) {
	for _, tt := range []struct {
		options Options
		name    string
		want    bool
	}{
		{Options{}, "TaintNodesByCondition", true},
		{Options{Disable: []string{"TaintNodesByCondition"}}, "TaintNodesByCondition", false},
		{Options{}, "AlwaysPullImages", false},
		{Options{Enable: []string{"AlwaysPullImages"}}, "AlwaysPullImages", true},
	} {
		for _, r := range table {
			if r.name == tt.name && tt.options.isOn(&r) != tt.want {
				t.Errorf("%+v: %s is on: %v", tt.options, tt.name, !tt.want)
			}
		}
	}
}

// TestConfigurations reads a file that contains one plugin's configuration and refers to a file
// with another one.
func TestConfigurations(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const head = "apiVersion: apiserver.config.k8s.io/v1\nkind: AdmissionConfiguration\nplugins:\n"
	write("events.yaml", "apiVersion: eventratelimit.admission.k8s.io/v1alpha1\nkind: Configuration\nlimits: [{type: Server, qps: 1, burst: 2}]\n")
	all, err := ReadConfigurations(write("all.yaml", head+`- name: EventRateLimit
  path: events.yaml
- name: PodSecurity
  configuration: {apiVersion: pod-security.admission.config.k8s.io/v1, kind: PodSecurityConfiguration, defaults: {enforce: restricted}}
`))
	if err != nil {
		t.Fatal(err)
	}
	var o Options
	if errs := o.Configure(all); errs != nil {
		t.Fatal(errs)
	}
	off := Options{Disable: []string{"PodSecurity"}}
	if errs := off.Configure(all); len(errs) != 1 || errs[0].Error() != "PodSecurity: disable-admission-plugins turns this plugin off, remove one of them" {
		t.Errorf("%v", errs)
	}
	if o.EventRateLimit.Limits[0].Burst != 2 || o.PodSecurity.Defaults.Enforce.String() != "restricted:latest" || o.PodSecurity.Defaults.Warn.String() != "privileged:latest" {
		t.Errorf("%+v %+v", o.EventRateLimit, o.PodSecurity)
	}
	for text, want := range map[string]string{
		"kind: Pod\n":                      "expected AdmissionConfiguration of apiserver.config.k8s.io/v1, got  Pod",
		head + "- {name: A, path: none}\n": "A: open " + dir + "/none: no such file or directory",
		head + "- {name: A, file: none}\n": `unknown field "file"`,
		head + "- {name: A, configuration: {}}\n- {name: A, configuration: {}}\n": "A is listed twice",
	} {
		if _, err := ReadConfigurations(write("wrong.yaml", text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v\nwant %s", err, want)
		}
	}
	if errs := new(Options).Configure(Configurations{"LimitRanger": []byte("{}"), "PodSecurity": []byte("{}")}); len(errs) != 2 {
		t.Errorf("wrong ones: %v", errs)
	}
}
