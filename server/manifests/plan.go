package manifests

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
)

// identity identifies an object independently of the API version.
type identity struct {
	schema.GroupKind
	namespace, name string
}

// String returns the format that is used in records, such as "Deployment.apps default/web" or
// "Namespace shop".
func (i identity) String() string {
	if i.namespace == "" {
		return i.GroupKind.String() + " " + i.name
	}
	return i.GroupKind.String() + " " + i.namespace + "/" + i.name
}

// MarshalText implements encoding.TextMarshaler.
func (i identity) MarshalText() ([]byte, error) { return []byte(i.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. An invalid name, which the API server has rejected, must not
// make the whole record unreadable.
func (i *identity) UnmarshalText(text []byte) error {
	*i, _ = parseIdentity(string(text))
	return nil
}

func parseIdentity(s string) (identity, bool) {
	kind, name, ok := strings.Cut(s, " ")
	if !ok || kind == "" {
		return identity{}, false
	}
	i := identity{GroupKind: schema.ParseGroupKind(kind), name: name}
	if ns, n, ok := strings.Cut(name, "/"); ok {
		i.namespace, i.name = ns, n
	}
	return i, i.name != ""
}

// applyFirst contains kinds that other objects depend on. They are applied first and deleted last.
var applyFirst = []schema.GroupKind{
	{Kind: "Namespace"},
	definitionKind,
}

var definitionKind = schema.GroupKind{Group: "apiextensions.k8s.io", Kind: "CustomResourceDefinition"}

// item is a document with its resource.
type item struct {
	document
	identity
	resource schema.GroupVersionResource
	file     string
}

// String returns a description of the document for messages.
func (i *item) String() string {
	name := i.identity.name
	if i.identity.namespace != "" {
		name = i.identity.namespace + "/" + name
	}
	return fmt.Sprintf("document %d, %s %s", i.number, i.Kind, name)
}

// removal is an object that was created from a file and is no longer in any file.
type removal struct {
	identity
	file string
}

// plan contains the necessary changes.
type plan struct {
	apply  []*item
	remove []removal
	// wanted contains the objects of each valid file.
	wanted map[string][]identity
	// problems contains documents whose object belongs to another file.
	problems []problem
}

// directory is the state of the files.
type directory struct {
	// read contains the documents of valid files.
	read map[string][]*item
	// held contains files with a problem. Their recorded objects are kept.
	held map[string]bool
}

// makePlan compares the files with the records. An object in two files belongs to the file that
// comes first, so that the result does not depend on the order of changes.
func makePlan(f directory, records []*fileRecord) plan {
	p := plan{wanted: map[string][]identity{}}
	owner := map[identity]string{}
	keep := func(file string) {
		for _, r := range records {
			for _, id := range r.Objects {
				if _, taken := owner[id]; r.file == file && !taken {
					owner[id] = file
				}
			}
		}
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(f.held)), maps.Keys(f.read))
	slices.SortFunc(names, compareFiles)
	texts := map[identity][]byte{}
	for _, name := range names {
		if f.held[name] {
			keep(name)
			continue
		}
		p.wanted[name] = nil
		for _, it := range f.read[name] {
			if other, taken := owner[it.identity]; taken {
				if !bytes.Equal(texts[it.identity], it.json) { // files often repeat their namespace
					p.problems = append(p.problems, duplicate(it, other))
				}
				continue
			}
			owner[it.identity], texts[it.identity] = name, it.json
			p.wanted[name] = append(p.wanted[name], it.identity)
			p.apply = append(p.apply, it)
		}
	}
	slices.SortStableFunc(p.apply, func(a, b *item) int { return rank(a.identity) - rank(b.identity) })
	p.remove = removals(records, owner)
	return p
}

// compareFiles puts the files of a folder before those of its subfolders, which is where people keep old versions.
func compareFiles(a, b string) int {
	return cmp.Or(strings.Count(a, "/")-strings.Count(b, "/"), strings.Compare(a, b))
}

func duplicate(it *item, other string) problem {
	if other == it.file {
		return problem{file: it.file, text: fmt.Sprintf("%s: appears twice in this file; the first one is used", it)}
	}
	return problem{file: it.file, text: fmt.Sprintf("%s: also appears in %s, which takes precedence because it comes first", it, other)}
}

// removals returns the recorded objects that are not in any file, in reverse order.
func removals(records []*fileRecord, owner map[identity]string) (list []removal) {
	for _, r := range slices.Backward(records) {
		for _, id := range slices.Backward(r.Objects) {
			if _, wanted := owner[id]; !wanted {
				list = append(list, removal{id, r.file})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b removal) int { return rank(b.identity) - rank(a.identity) })
	return list
}

func rank(id identity) int {
	if i := slices.Index(applyFirst, id.GroupKind); i >= 0 {
		return i
	}
	return len(applyFirst)
}
