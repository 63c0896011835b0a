package translate

import (
	"slices"
	"strings"
)

// protections are names of ingress-nginx that mean the same under any prefix, which its administrator can choose.
var protections = []string{"auth-url", "auth-type", "auth-secret", "auth-tls-secret", "allowlist-source-range", "whitelist-source-range", "denylist-source-range"}

// respell returns a key with the prefix that was probably meant, or "" if its prefix is right or resembles none.
func respell(key string) string {
	key = strings.ToLower(key)
	domain, name, hasSlash := strings.Cut(key, "/")
	if !hasSlash {
		name = key[strings.LastIndex(key, ".")+1:]
	}
	// The vocabulary for all subdomains also has those that are mistakes.
	if c, _ := controllerOf(key); c != nil && c != foreign().annotations["*.ingress.kubernetes.io/"] || slices.Contains(foreign().prefixes, domain+"/") {
		return ""
	}
	for _, prefix := range foreign().prefixes {
		switch known, isDomain := strings.CutSuffix(prefix, "/"); {
		case !isDomain || known[0] == '*':
		case !hasSlash && len(key) > len(prefix) && strings.HasPrefix(key, known):
			return prefix + key[len(prefix):]
		case hasSlash && within(domain, known, min(2, len(known)/4)):
			return prefix + name
		}
	}
	has := func(word string) bool { return strings.Contains(domain, word) }
	if name != key && (has("kubernetes") || has("k8s") || has("ingress")) {
		for _, prefix := range []string{annotationPrefix, "traefik.ingress.kubernetes.io/", "haproxy.org/"} {
			if controller, _, _ := strings.Cut(prefix, "."); has(controller) {
				return prefix + name
			}
		}
	}
	if slices.Contains(protections, name) {
		return annotationPrefix + name
	}
	return ""
}

// suggest returns a question about the key that was probably meant, or "". names are those that are implemented of ingress-nginx.
func suggest(key, meant string, names []string) string {
	if name, ok := strings.CutPrefix(strings.ToLower(meant), annotationPrefix); ok && !slices.Contains(names, strings.TrimPrefix(meant, annotationPrefix)) {
		if i := slices.IndexFunc(names, func(n string) bool { return within(name, n, 2) }); i >= 0 {
			meant = annotationPrefix + names[i]
		}
	}
	if meant == key {
		return ""
	}
	return " (did you mean " + meant + "?)"
}

// within reports whether so many insertions, deletions, replacements and swaps of bytes can make a into b. Unlike
// nearest.Of, it is cheap enough for every key of a tenant, and too strict to take one vendor for another.
func within(a, b string, edits int) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	if a == "" || b == "" || edits == 0 || max(len(a)-len(b), len(b)-len(a)) > edits {
		return len(a)+len(b) <= edits
	}
	return within(a[1:], b, edits-1) || within(a, b[1:], edits-1) || within(a[1:], b[1:], edits-1) ||
		len(a) > 1 && len(b) > 1 && a[0] == b[1] && a[1] == b[0] && within(a[2:], b[2:], edits-1)
}
