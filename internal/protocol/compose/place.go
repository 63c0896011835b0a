package compose

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"slices"
)

// NamespaceLabel marks the namespaces that an application in the manifests folder may use.
const NamespaceLabel = "skiff/compose-project"

// WritableAnnotation is on the PersistentVolume for an application's folder. It lists, in JSON, the subPaths that the
// application writes to. Any pod of the namespace can use the claim, and the Compose files are applied as an administrator.
const WritableAnnotation = "skiff/writable"

// MayWrite reports whether the value of WritableAnnotation, "" for a volume without it, allows writing to a subPath.
func MayWrite(writable, subPath string) bool {
	var dirs []string
	_ = json.Unmarshal([]byte(writable), &dirs) // an invalid one allows nothing
	return writable == "" || slices.ContainsFunc(dirs, func(dir string) bool {
		rest, err := filepath.Rel(dir, filepath.Clean(subPath))
		return err == nil && filepath.IsLocal(rest)
	})
}

// Misplaced follows the name of a Compose file that was given in the place of a manifest.
const Misplaced = "is a Compose file: put it into a subfolder of its own in a server's manifests folder, as NAME/compose.yaml, " +
	"or print its Kubernetes objects with `skiff compose convert`"

// Looks reports whether a text, which is no manifest, looks like a Compose file in YAML.
func Looks(text []byte) bool {
	has := func(key string) bool { return regexp.MustCompile(`(?m)^` + key + `:(\s|$)`).Match(text) }
	return !has("apiVersion") && has("(services|include)")
}
