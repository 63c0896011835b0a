package containeroptions

import "strings"

const (
	// AliasesAnnotation lists further names of a Service in its namespace, with commas. They may have underscores and dots.
	AliasesAnnotation = "skiff.io/aliases"
	// NetworkPrefix begins the label of a network. The namespaces that have it find one another's Services that have it,
	// by their short names. Tenants cannot label their namespaces, and so cannot join.
	NetworkPrefix = "network.skiff.io/"
)

// Aliases returns the valid names among the first 32 in the value of AliasesAnnotation, in lower case.
func Aliases(text string) (names []string) {
	const most = 32
	for range most {
		var name string
		name, text, _ = strings.Cut(text, ",")
		if name = strings.TrimSpace(name); isName(name) {
			names = append(names, strings.ToLower(name))
		}
	}
	return names
}

// InNetwork reports whether a pod with these labels is in a network. It then finds Services as with Docker: also without
// the search path, and at 127.0.0.11.
func InNetwork(labels map[string]string) bool {
	for key, value := range labels {
		if value == "true" && strings.HasPrefix(key, NetworkPrefix) {
			return true
		}
	}
	return false
}
