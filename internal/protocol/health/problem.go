// Package health defines what a problem is, how boxes report theirs, and how clients read those of the cluster. Package
// server/problems finds them.
package health

import (
	"cmp"
	"path"
	"strings"
	"time"

	"skiff/internal/printable"
)

// Severity has the values that are usual in Alertmanager.
type Severity string

const (
	// Critical means that something does not work, or that data is at risk.
	Critical Severity = "critical"
	// Warning means that something needs attention before it gets that far.
	Warning Severity = "warning"
)

// Object identifies an object of the API. A server counts as a Node, even if it has none.
type Object struct {
	APIVersion string `json:"apiVersion,omitempty"`
	Kind       string `json:"kind,omitempty"`
	Namespace  string `json:"namespace,omitempty"`
	Name       string `json:"name,omitempty"`
}

// Core returns an object of the core API group.
func Core(kind, namespace, name string) Object { return Object{"v1", kind, namespace, name} }

// Node returns the object of a node or server.
func Node(name string) Object { return Core("Node", "", name) }

// String returns a text like "Deployment shop/web", or "" for the zero value.
func (o Object) String() string {
	kind := o.Kind
	switch kind {
	case "Pod", "Node", "Namespace":
		kind = strings.ToLower(kind)
	case "PersistentVolumeClaim":
		kind = "PVC"
	}
	return strings.TrimSpace(kind + " " + path.Join(o.Namespace, o.Name))
}

var shortNames = map[string]string{
	"cj": "cronjob", "cm": "configmap", "deploy": "deployment", "ds": "daemonset", "ing": "ingress", "no": "node", "ns": "namespace", "po": "pod",
	"pv": "persistentvolume", "pvc": "persistentvolumeclaim", "server": "node", "sts": "statefulset", "svc": "service",
}

// Matches reports whether a user means the object by NAME, KIND/NAME, NAMESPACE/NAME or KIND/NAMESPACE/NAME.
// namespace/NAME includes all that is in it.
func (o Object) Matches(text string) bool {
	first, rest, qualified := strings.Cut(text, "/")
	kind, own := cmp.Or(shortNames[first], strings.ToLower(first)), strings.ToLower(o.Kind)
	switch {
	case o.Name == "":
		return false
	case !qualified:
		return text == o.Name
	case kind == "namespace" && rest == o.Namespace, first == o.Namespace && rest == o.Name:
		return true
	}
	return (kind == own || kind == own+"s" || kind == own+"es") && (rest == o.Name || rest == o.Namespace+"/"+o.Name)
}

// Problem is something that is wrong. Its texts have one line each, without a capital letter or a period.
type Problem struct {
	// Name says which kind of problem it is, such as NodeLost, and does not change between releases.
	Name     string    `json:"name"`
	Severity Severity  `json:"severity"`
	Since    time.Time `json:"since,omitzero"`
	// Subject has the problem; for pods, that is their workload. It is zero for the cluster itself.
	Subject Object `json:"subject,omitzero"`
	// Instance tells problems with the same name and subject apart.
	Instance string `json:"instance,omitempty"`

	// Cause and Advice consist of Skiff's own words and the names of things, so they may leave the cluster.
	Cause  string `json:"problem"`
	Advice string `json:"whatToDo,omitempty"`
	// Detail quotes a program or a file, so it may contain a secret.
	Detail string `json:"detail,omitempty"`

	// Objects are the first of those that show the problem, and Pods counts all pods among them.
	Objects []Object `json:"objects,omitempty"`
	Pods    int      `json:"pods,omitempty"`
	// Applications are those that it affects, as NAMESPACE/NAME.
	Applications []string `json:"applications,omitempty"`
	// Symptoms are consequences with advice of their own.
	Symptoms []Problem `json:"symptoms,omitempty"`
	// Expected is true if a reboot or an upgrade may explain it, so that it is likely to pass.
	Expected bool `json:"expected,omitempty"`
}

// Problem returns a problem with this severity.
func (s Severity) Problem(name, cause, advice string) Problem {
	return Problem{Name: name, Severity: s, Cause: cause, Advice: advice}
}

// Quoting returns the problem with a Detail.
func (p Problem) Quoting(detail string) Problem {
	p.Detail = Line(detail)
	return p
}

// Of returns the problem with an Instance.
func (p Problem) Of(instance string) Problem {
	p.Instance = instance
	return p
}

// ID identifies the problem for as long as it lasts.
func (p *Problem) ID() string {
	return strings.Join([]string{p.Name, p.Subject.Kind, p.Subject.Namespace, p.Subject.Name, p.Instance}, "/")
}

// Public returns the problem without what may contain a secret.
func (p Problem) Public() Problem {
	symptoms := p.Symptoms
	p.Detail, p.Symptoms = "", nil
	for _, s := range symptoms {
		p.Symptoms = append(p.Symptoms, s.Public())
	}
	return p
}

// Line makes one printable line of at most 600 bytes from a text. It keeps both ends, because errors end with their cause.
func Line(text string) string {
	const most = 600
	if len(text) > most {
		text = strings.ToValidUTF8(text[:most/2-2]+"…"+text[len(text)-most/2+1:], "")
	}
	return printable.Text(strings.Join(strings.Fields(text), " "))
}
