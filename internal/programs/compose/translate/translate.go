// Package translate turns a Compose project into Kubernetes objects (docs/guides/compose.md).
//
// Nothing is dropped in silence: attributes.txt says of each attribute of the specification that it is translated, has
// no effect and causes a warning, or is refused.
package translate

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"skiff/internal/printable"
	"skiff/internal/programs/compose/load"
	"skiff/internal/protocol/compose"
	"skiff/internal/texts"
)

// translator has the state of one conversion.
type translator struct {
	*load.Project
	request compose.Request
	// app is the project's name in labels.
	app      string
	services map[string]*service
	pods     []*pod
	// secrets are those among the variables of .env.
	secrets map[string]string
	// onNode is true if the project uses files, devices or ports of the node.
	onNode bool
	// lanAddresses are those that pods ask for.
	lanAddresses []string

	// names has the names of objects by kind and by what they stand for, and taken the same by kind and name.
	names, taken map[[2]string]string
	objects      map[[2]string]object
	result       compose.Result
	refusals     []string
	unset        []string
}

// Project converts a project, or says why it does not.
func Project(request compose.Request, read compose.Reader) (result *compose.Result, refusal *compose.Refusal) {
	defer func() {
		if err := recover(); err != nil { // the library works on values before it has validated their types
			result, refusal = nil, &compose.Refusal{Reasons: lines([]string{fmt.Sprint("a value in the file has the wrong type: ", err)})}
		}
	}()
	p, unset, err := load.Load(request, read)
	if err != nil || len(unset) > 0 && p.Extensions[allowUnset] != true {
		return nil, whyNotLoaded(request, unset, err)
	}
	t := &translator{
		Project: p, request: request, app: label(p.Name), services: map[string]*service{},
		names: map[[2]string]string{}, taken: map[[2]string]string{}, objects: map[[2]string]object{},
	}
	t.result.Project, t.result.Namespace = p.Name, cmp.Or(request.Namespace, t.app)
	if len(unset) > 0 {
		t.warn(allowUnset, "these variables are not set, and are empty: %s", texts.Some(unset, mostVariables))
	}
	t.secrets = t.knownSecrets()
	t.checkAttributes()
	if t.findPods(); len(t.refusals) == 0 {
		t.translate()
	}
	if len(t.refusals) > 0 {
		return nil, &compose.Refusal{Reasons: lines(t.refusals), Unset: t.unset}
	}
	t.result.Warnings = lines(append(t.result.Warnings, p.Files.Warnings...))
	t.result.YAML = t.print()
	return &t.result, nil
}

func (t *translator) translate() {
	for _, p := range t.pods {
		t.addContainers(p)
	}
	if t.onNode && t.request.Node == "" {
		t.warn("the project", "uses files, devices or ports of a node, but is not tied to one: add a nodeSelector if there are several")
	}
	for _, p := range t.pods {
		t.addWorkload(p)
		t.addNames(p)
	}
	t.addNetworks()
	t.addRoutes()
	if t.request.Namespace == "" {
		t.addNamespace()
	}
}

const (
	// allowUnset is the extension with which variables without a value are empty, as with Docker.
	allowUnset = "x-allow-unset"
	// mostVariables is how many of them a message names.
	mostVariables = 12
)

var requiredVariable = regexp.MustCompile(`required variable (\w+) is missing a value(: .*)?`)

func whyNotLoaded(request compose.Request, unset []string, err error) *compose.Refusal {
	r := &compose.Refusal{Unset: unset}
	if len(unset) == 1 {
		r.Reasons = []string{fmt.Sprintf("the variable %s is not set: add %[1]s=VALUE to .env, or %[1]s= if it is to be empty", unset[0])}
	} else if len(unset) > 1 {
		r.Reasons = []string{fmt.Sprintf("variables are not set: add them to .env as NAME=VALUE, or `%s: true` to the file if all are to be empty: %s", allowUnset, texts.Some(unset, mostVariables))}
	}
	if err != nil {
		text := strings.ReplaceAll(err.Error(), cmp.Or(request.Dir, compose.NoDir)+"/", "")
		required := requiredVariable.FindAllStringSubmatch(text, -1)
		for _, m := range required {
			r.Unset = append(r.Unset, m[1])
			r.Reasons = append(r.Reasons, fmt.Sprintf("the variable %s needs a value: add %[1]s=VALUE to .env%s", m[1], strings.Replace(m[2], ":", "; the file says:", 1)))
		}
		if len(r.Unset) == 0 { // otherwise, that is the likely cause
			r.Reasons = append(r.Reasons, text)
		}
	}
	r.Reasons = lines(r.Reasons)
	return r
}

// lines makes messages fit to be shown. They quote the input.
func lines(messages []string) []string {
	const most, longest = 100, 500
	var out []string
	for _, m := range messages {
		if m = printable.Text(fmt.Sprintf("%.*s", longest, strings.Join(strings.Fields(m), " "))); !slices.Contains(out, m) {
			out = append(out, m)
		}
		if len(out) == most {
			return append(out, "there are more of these")
		}
	}
	return out
}

func (t *translator) warn(where, format string, args ...any) {
	t.result.Warnings = append(t.result.Warnings, where+": "+fmt.Sprintf(format, args...))
}

func (t *translator) refuse(where, format string, args ...any) {
	t.refusals = append(t.refusals, where+": "+fmt.Sprintf(format, args...))
}

// add adds an object, or replaces that of the same kind and name. metadata follows its name and namespace.
func (t *translator) add(apiVersion, kind, name string, metadata object, rest ...any) {
	namespace := t.result.Namespace
	if kind == "Namespace" {
		namespace = ""
	}
	if !slices.Contains(metadata, any("labels")) {
		metadata = append(object{"labels", t.labels("")}, metadata...)
	}
	t.objects[[2]string{kind, name}] = append(object{"apiVersion", apiVersion, "kind", kind, "metadata", append(object{"name", name, "namespace", namespace}, metadata...)}, rest...)
}

// labels returns those of the project, or of one of its pods.
func (t *translator) labels(pod string) map[string]string {
	if pod == "" {
		return map[string]string{compose.ProjectLabel: t.app}
	}
	return map[string]string{compose.ProjectLabel: t.app, compose.ServiceLabel: pod}
}

// print puts what a pod needs, and what protects it, before the pod.
func (t *translator) print() string {
	kinds := []string{"Namespace", "NetworkPolicy", "PersistentVolumeClaim", "Secret", "ConfigMap", "Service", "Job", "Deployment", "CronJob", "Middleware", "IngressRoute", "Ingress"}
	var b strings.Builder
	fmt.Fprintf(&b, "# The Compose project %s, converted by Skiff.\n", t.Name)
	for _, w := range t.result.Warnings {
		fmt.Fprintf(&b, "# Warning: %s\n", w)
	}
	for i, key := range slices.SortedFunc(maps.Keys(t.objects), func(a, b [2]string) int {
		return cmp.Or(slices.Index(kinds, a[0])-slices.Index(kinds, b[0]), cmp.Compare(a[1], b[1]))
	}) {
		if i > 0 {
			b.WriteString("---\n")
		}
		b.WriteString(t.objects[key].String())
	}
	return b.String()
}

// name returns the name of an object of a kind that stands for a thing. It is like wish, and no other thing has it.
func (t *translator) name(kind, thing, wish string) string {
	name, ok := t.names[[2]string{kind, thing}]
	if !ok {
		for name = label(wish); t.taken[[2]string{kind, name}] != ""; {
			name = label(name + "-" + hash(thing)[:4])
		}
		t.names[[2]string{kind, thing}], t.taken[[2]string{kind, name}] = name, thing
	}
	return name
}

var notInLabel = regexp.MustCompile(`[^a-z0-9-]+`)

// label returns the DNS label that is most like a name. It has room for the suffixes of Jobs and CronJobs.
func label(name string) string {
	const longest = 52
	l := strings.Trim(notInLabel.ReplaceAllString(strings.ToLower(name), "-"), "-")
	if l == "" || len(l) > longest {
		return l[:min(len(l), longest-8)] + hash(name)
	}
	return l
}

func hash(text string) string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(text))) }

func sorted[M ~map[string]V, V any](m M) []string { return slices.Sorted(maps.Keys(m)) }
