package compose

import "regexp"

// NamespaceLabel marks the namespaces that an application in the manifests folder may use.
const NamespaceLabel = "skiff/compose-project"

// Misplaced follows the name of a Compose file that was given in the place of a manifest.
const Misplaced = "is a Compose file: put it into a subfolder of its own in a server's manifests folder, as NAME/compose.yaml, " +
	"or print its Kubernetes objects with `skiff compose convert`"

// Looks reports whether a text, which is no manifest, looks like a Compose file in YAML.
func Looks(text []byte) bool {
	has := func(key string) bool { return regexp.MustCompile(`(?m)^` + key + `:(\s|$)`).Match(text) }
	return !has("apiVersion") && has("(services|include)")
}
