// Package workload says to which workload and which application an object belongs.
package workload

import (
	"cmp"
	"path"
	"strings"
	"unicode"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"

	"skiff/internal/protocol/health"
)

// Lookup returns the metadata of a workload, nil if it is not known.
type Lookup func(health.Object) metav1.Object

// Ref identifies an object of a built-in kind.
func Ref(o interface {
	runtime.Object
	metav1.Object
}) health.Object {
	kind := o.GetObjectKind().GroupVersionKind()
	if kinds, _, err := scheme.Scheme.ObjectKinds(o); err == nil {
		kind = kinds[0]
	}
	return health.Object{APIVersion: kind.GroupVersion().String(), Kind: kind.Kind, Namespace: o.GetNamespace(), Name: o.GetName()}
}

// Top follows the controllers of an object to what a user has created, such as from a pod to its Deployment. It also
// returns the name of the application.
func (find Lookup) Top(ref health.Object, o metav1.Object) (top health.Object, application string) {
	for range 3 { // owners can form a cycle
		c := metav1.GetControllerOfNoCopy(o)
		// Nothing validates these texts.
		if c == nil || c.Kind == "Node" || !isName(c.Name) || !isName(c.Kind) || !isName(strings.Replace(c.APIVersion, "/", ".", 1)) {
			break
		}
		ref = health.Object{APIVersion: c.APIVersion, Kind: c.Kind, Namespace: ref.Namespace, Name: c.Name}
		if o = find(ref); o == nil {
			return ref, ref.Name
		}
	}
	_, name := Source(o)
	return ref, cmp.Or(name, ref.Name)
}

// Source returns "Helm release", "Compose" or "Manifest" with its name, if one of these has created the object.
func Source(o metav1.Object) (kind, name string) {
	notes := o.GetAnnotations()
	if _, mirror := notes[corev1.MirrorPodAnnotationKey]; mirror { // a node can create these in any namespace
		return "", ""
	}
	if name := notes["meta.helm.sh/release-name"]; isName(name) {
		return "Helm release", name
	}
	file := notes["skiff/manifest"]
	if path.Base(file) == "compose.yaml" && isName(path.Base(path.Dir(file))) || notes["skiff/pasted-compose"] != "" {
		return "Compose", o.GetNamespace()
	}
	if name := strings.ReplaceAll(strings.TrimSuffix(file, path.Ext(file)), "/", "-"); isName(name) {
		return "Manifest", name
	}
	return "", ""
}

func isName(text string) bool {
	return text != "" && len(text) <= 253 && text[0] != '.' && !strings.ContainsFunc(text, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.", r)
	})
}

// Crashed reports whether a container has ended with an error that was not caused by the end of its box.
func Crashed(t *corev1.ContainerStateTerminated) bool {
	return t != nil && t.ExitCode != 0 && (t.Reason == "Error" || t.Reason == "OOMKilled" || t.Reason == "StartError")
}
