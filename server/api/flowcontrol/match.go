package flowcontrol

import (
	"slices"
	"strings"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
)

// matches reports whether a flow schema matches a request.
func matches(s *flowcontrolv1.FlowSchema, u user.Info, info *request.RequestInfo) bool {
	for i := range s.Spec.Rules {
		rule := &s.Spec.Rules[i]
		if matchesSubject(rule.Subjects, u) && matchesRequest(rule, info) {
			return true
		}
	}
	return false
}

func matchesSubject(subjects []flowcontrolv1.Subject, u user.Info) bool {
	for i := range subjects {
		s := &subjects[i]
		switch {
		case s.User != nil:
			if s.User.Name == flowcontrolv1.NameAll || s.User.Name == u.GetName() {
				return true
			}
		case s.Group != nil:
			if s.Group.Name == flowcontrolv1.NameAll || slices.Contains(u.GetGroups(), s.Group.Name) {
				return true
			}
		case s.ServiceAccount != nil:
			if matchesAccount(s.ServiceAccount, u.GetName()) {
				return true
			}
		}
	}
	return false
}

// matchesAccount reports whether name is the user name of the service account. It avoids allocating
// the account's user name.
func matchesAccount(a *flowcontrolv1.ServiceAccountSubject, name string) bool {
	name, ok := strings.CutPrefix(name, "system:serviceaccount:")
	if !ok {
		return false
	}
	namespace, name, ok := strings.Cut(name, ":")
	return ok && namespace == a.Namespace && (a.Name == flowcontrolv1.NameAll || a.Name == name)
}

func matchesRequest(rule *flowcontrolv1.PolicyRulesWithSubjects, info *request.RequestInfo) bool {
	if !info.IsResourceRequest {
		return slices.ContainsFunc(rule.NonResourceRules, func(r flowcontrolv1.NonResourcePolicyRule) bool {
			return has(r.Verbs, info.Verb) && matchesPath(r.NonResourceURLs, info.Path)
		})
	}
	for i := range rule.ResourceRules {
		r := &rule.ResourceRules[i]
		if has(r.Verbs, info.Verb) && has(r.APIGroups, info.APIGroup) && matchesResource(r.Resources, info) && matchesNamespace(r, info.Namespace) {
			return true
		}
	}
	return false
}

// has reports whether a list contains a value, or consists of "*".
func has(list []string, value string) bool {
	return len(list) == 1 && list[0] == "*" || slices.Contains(list, value)
}

func matchesResource(resources []string, info *request.RequestInfo) bool {
	if info.Subresource == "" {
		return has(resources, info.Resource)
	}
	for _, r := range resources {
		resource, sub, _ := strings.Cut(r, "/")
		if r == flowcontrolv1.ResourceAll && len(resources) == 1 || resource == info.Resource && sub == info.Subresource {
			return true
		}
	}
	return false
}

func matchesNamespace(r *flowcontrolv1.ResourcePolicyRule, namespace string) bool {
	if namespace == "" {
		return r.ClusterScope
	}
	return has(r.Namespaces, namespace)
}

// matchesPath reports whether path equals one of paths or is below it, with or without a trailing
// "*".
func matchesPath(paths []string, path string) bool {
	for _, p := range paths {
		if p == flowcontrolv1.NonResourceAll || p == path {
			return true
		}
		p = strings.TrimSuffix(strings.TrimSuffix(p, "*"), "/")
		if rest, ok := strings.CutPrefix(path, p); ok && strings.HasPrefix(rest, "/") {
			return true
		}
	}
	return false
}
