package rbac

import (
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apiserver/pkg/authorization/authorizer"
)

// Allows reports whether the rule allows the request.
func Allows(r *rbacv1.PolicyRule, a authorizer.Attributes) bool {
	if !hasOrAll(r.Verbs, a.GetVerb()) {
		return false
	}
	if !a.IsResourceRequest() {
		return slices.ContainsFunc(r.NonResourceURLs, func(u string) bool { return pathMatches(u, a.GetPath()) })
	}
	return hasOrAll(r.APIGroups, a.GetAPIGroup()) &&
		resourceMatches(r.Resources, a.GetResource(), a.GetSubresource()) &&
		(len(r.ResourceNames) == 0 || slices.Contains(r.ResourceNames, a.GetName()))
}

// AnyAllows reports whether any of the rules allows the request.
func AnyAllows(rules []rbacv1.PolicyRule, a authorizer.Attributes) bool {
	for i := range rules {
		if Allows(&rules[i], a) {
			return true
		}
	}
	return false
}

func hasOrAll(set []string, s string) bool {
	return slices.ContainsFunc(set, func(x string) bool { return x == "*" || x == s })
}

// resourceMatches compares rules with "resource/subresource", which it avoids allocating, because it
// runs for every request. An access review may have all of that text as its resource.
func resourceMatches(rules []string, resource, subresource string) bool {
	for _, r := range rules {
		if r == "*" || subresource == "" && r == resource {
			return true
		}
		if rest, found := strings.CutSuffix(r, subresource); found && subresource != "" {
			if main, found := strings.CutSuffix(rest, "/"); found && (main == resource || main == "*") {
				return true
			}
		}
	}
	return false
}

func pathMatches(rule, path string) bool {
	if rule == "*" || rule == path {
		return true
	}
	return strings.HasSuffix(rule, "*") && strings.HasPrefix(path, strings.TrimRight(rule, "*"))
}
