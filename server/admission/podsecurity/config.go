package podsecurity

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	admissionapi "k8s.io/pod-security-admission/admission/api"
	admissionv1 "k8s.io/pod-security-admission/admission/api/v1"
	admissionv1alpha1 "k8s.io/pod-security-admission/admission/api/v1alpha1"
	admissionv1beta1 "k8s.io/pod-security-admission/admission/api/v1beta1"
	"k8s.io/pod-security-admission/admission/api/validation"
	"k8s.io/pod-security-admission/api"

	"skiff/internal/kube/configfile"
	"skiff/server/admission"
)

// Config contains the default policy for namespaces without labels, and the exemptions. The zero
// value allows everything.
type Config struct {
	Defaults   api.Policy
	Exemptions admissionapi.PodSecurityExemptions
}

// scheme is created when the first file is read.
var scheme = sync.OnceValue(func() *runtime.Scheme {
	s := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{admissionapi.AddToScheme, admissionv1.AddToScheme, admissionv1beta1.AddToScheme, admissionv1alpha1.AddToScheme} {
		utilruntime.Must(add(s))
	}
	return s
})

// Parse parses a PodSecurityConfiguration (pod-security.admission.config.k8s.io, any version that
// upstream supports). It returns all mistakes.
func Parse(text []byte) (Config, error) {
	c := &admissionapi.PodSecurityConfiguration{}
	if err := configfile.Decode(scheme(), text, c); err != nil {
		return Config{}, err
	}
	if err := validation.ValidatePodSecurityConfiguration(c).ToAggregate(); err != nil {
		return Config{}, err
	}
	defaults, err := admissionapi.ToPolicy(c.Defaults)
	return Config{defaults, c.Exemptions}, err
}

// Enforce returns a Config that enforces one standard by default. It exempts kube-system, which
// contains the cluster's own components.
func Enforce(level string) (Config, error) {
	l, err := api.ParseLevel(level)
	standard := api.LevelVersion{Level: l, Version: api.LatestVersion()}
	return Config{
		Defaults:   api.Policy{Enforce: standard, Audit: standard, Warn: standard},
		Exemptions: admissionapi.PodSecurityExemptions{Namespaces: []string{metav1.NamespaceSystem}},
	}, err
}

// exempts reports whether the namespace or the user of a write is exempt.
func (c *Config) exempts(a *admission.Attributes) bool {
	return slices.Contains(c.Exemptions.Namespaces, a.Namespace) ||
		a.User != nil && slices.Contains(c.Exemptions.Usernames, a.User.GetName())
}

func (c *Config) exemptsClass(spec *corev1.PodSpec) bool {
	return spec.RuntimeClassName != nil && *spec.RuntimeClassName != "" && slices.Contains(c.Exemptions.RuntimeClasses, *spec.RuntimeClassName)
}

// warnExempt reports whether a namespace is exempt. If so, it warns users that its labels have no
// effect.
func (p *Plugin) warnExempt(a *admission.Attributes, ns *corev1.Namespace, asked api.Policy) bool {
	if !slices.Contains(p.cfg.Exemptions.Namespaces, ns.Name) {
		return false
	}
	if asked.FullyPrivileged() || asked.Equivalent(&p.cfg.Defaults) {
		return true
	}
	var parts []string
	for _, mode := range []struct {
		name, level, version string
		standard             api.LevelVersion
	}{
		{"enforce", api.EnforceLevelLabel, api.EnforceVersionLabel, asked.Enforce},
		{"audit", api.AuditLevelLabel, api.AuditVersionLabel, asked.Audit},
		{"warn", api.WarnLevelLabel, api.WarnVersionLabel, asked.Warn},
	} {
		_, level := ns.Labels[mode.level]
		_, version := ns.Labels[mode.version]
		if mode.standard.Level != api.LevelPrivileged && (level || version) {
			parts = append(parts, mode.name+"="+mode.standard.String())
		}
	}
	a.AddWarning(fmt.Sprintf("namespace %q is exempt from Pod Security, and the policy (%s) will be ignored", ns.Name, strings.Join(parts, ", ")))
	return true
}
