package resourcequota

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/kube/configfile"
	"skiff/server/admission/quota"
)

// LimitedResource names what a namespace may only use if it has a quota for it.
type LimitedResource struct {
	APIGroup string `json:"apiGroup,omitempty"`
	Resource string `json:"resource"`
	// MatchContains are parts of names in quotas, for example ".storageclass.storage.k8s.io/".
	MatchContains []string      `json:"matchContains,omitempty"`
	MatchScopes   []quota.Scope `json:"matchScopes,omitempty"`
}

// Parse parses a ResourceQuotaConfiguration and returns all mistakes.
func Parse(text []byte) ([]LimitedResource, error) {
	var c struct {
		APIVersion       string            `json:"apiVersion"`
		Kind             string            `json:"kind"`
		LimitedResources []LimitedResource `json:"limitedResources"`
	}
	if err := configfile.Unmarshal(text, &c); err != nil {
		return nil, err
	}
	switch c.APIVersion + " " + c.Kind {
	case "apiserver.config.k8s.io/v1 ResourceQuotaConfiguration",
		"resourcequota.admission.k8s.io/v1beta1 Configuration", "resourcequota.admission.k8s.io/v1alpha1 Configuration":
	default:
		return nil, fmt.Errorf("expected ResourceQuotaConfiguration of apiserver.config.k8s.io/v1, got %s %s", c.APIVersion, c.Kind)
	}
	var errs []error
	for i, l := range c.LimitedResources {
		if l.Resource == "" {
			errs = append(errs, fmt.Errorf("limitedResources[%d].resource: must not be empty", i))
		}
	}
	return c.LimitedResources, errors.Join(errs...)
}

// checkLimited returns an error if the object uses something that needs a quota and has none. matching
// are those of the quotas that apply to it.
func (w *write) checkLimited(limited []LimitedResource, quotas []corev1.ResourceQuota, matching []*corev1.ResourceQuota) error {
	var names []corev1.ResourceName
	var scopes []quota.Scope
	for _, l := range limited {
		for _, s := range l.MatchScopes {
			if w.evaluator.Meets(s, w.Object) && !w.isCovered(s.ScopeName, quotas) {
				scopes = append(scopes, s)
			}
		}
		if l.APIGroup != w.Resource.Group || l.Resource != w.Resource.Resource {
			continue
		}
		for name := range w.usage {
			if slices.ContainsFunc(l.MatchContains, func(part string) bool { return strings.Contains(string(name), part) }) &&
				!slices.ContainsFunc(matching, func(q *corev1.ResourceQuota) bool { _, ok := q.Status.Hard[name]; return ok }) {
				names = append(names, name)
			}
		}
	}
	switch {
	case names != nil:
		return w.Forbidden(fmt.Errorf("insufficient quota to consume: %s", join(names)))
	case scopes != nil:
		// As upstream's, this error has no Status, so that clients get a 500.
		return fmt.Errorf("insufficient quota to match these scopes: %v", scopes)
	}
	return nil
}

// isCovered reports whether the object is in a scope of this name of any quota.
func (w *write) isCovered(name corev1.ResourceQuotaScope, quotas []corev1.ResourceQuota) bool {
	for i := range quotas {
		if slices.ContainsFunc(quota.Scopes(&quotas[i]), func(s quota.Scope) bool { return s.ScopeName == name && w.evaluator.Meets(s, w.Object) }) {
			return true
		}
	}
	return false
}
