package translate

import (
	_ "embed"
	"slices"
	"strings"
	"sync"
)

//go:embed foreign.txt
var foreignText string

// treatment is what Skiff does with an annotation or a field of a policy. foreign.txt describes them.
type treatment string

const (
	closes     treatment = ""
	closesHost treatment = "host"
	quiet      treatment = "quiet"
	harmless   treatment = "harmless"
	onlyHTTPS  treatment = "https"
	onlyHTTP   treatment = "http"
	exact      treatment = "exact"
	unless     treatment = "unless"
)

// vocabulary is a section of foreign.txt.
type vocabulary struct {
	onServices bool
	// entries are in the order of the file, in which the first one that matches counts.
	entries []entry
	// required is the entry of the line "unless".
	required *entry
	// aliases has the names of ingress-nginx by the controller's own.
	aliases map[string]string
}

type entry struct {
	treatment treatment
	name      string
	isPrefix  bool
	// values is empty for all.
	values []string
}

func (e *entry) matches(name, value string) bool {
	return (name == e.name || e.isPrefix && strings.HasPrefix(name, e.name)) &&
		(len(e.values) == 0 || slices.Contains(e.values, strings.ToLower(strings.Join(strings.Fields(value), ""))))
}

// treatmentOf accepts nil, which knows nothing.
func (v *vocabulary) treatmentOf(name, value string) treatment {
	for i := 0; v != nil && i < len(v.entries); i++ {
		if v.entries[i].matches(name, value) {
			return v.entries[i].treatment
		}
	}
	return closes
}

// knows reports whether a name is implemented or harmless with some value.
func (v *vocabulary) knows(name string) bool {
	return v.aliases[name] != "" || slices.ContainsFunc(v.entries, func(e entry) bool { return e.name == name && len(e.values) > 0 })
}

// vocabularies is the content of foreign.txt.
type vocabularies struct {
	// prefixes are the keys of annotations, in order. policies are by KIND.GROUP.
	prefixes              []string
	annotations, policies map[string]*vocabulary
}

var foreign = sync.OnceValue(func() *vocabularies {
	all := &vocabularies{annotations: map[string]*vocabulary{}, policies: map[string]*vocabulary{}}
	var v *vocabulary
	for line := range strings.Lines(foreignText) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		switch words[0] {
		case "annotations", "policy":
			v = &vocabulary{aliases: map[string]string{}}
		case "services":
			v.onServices = true
		}
		for _, word := range words[1:] {
			all.add(v, words[0], word)
		}
	}
	return all
})

func (all *vocabularies) add(v *vocabulary, line, word string) {
	name, values, _ := strings.Cut(word, "=")
	e := entry{treatment: treatment(line), values: strings.FieldsFunc(values, func(r rune) bool { return r == '|' })}
	e.name, e.isPrefix = strings.CutSuffix(name, "*")
	switch line {
	case "annotations":
		all.prefixes, all.annotations[word] = append(all.prefixes, word), v
	case "policy":
		all.policies[word] = v
	case "nginx":
		own, _, _ := strings.Cut(word, ":")
		v.aliases[own] = strings.TrimPrefix(word, own+":")
	case string(unless):
		v.required = &e
	default:
		v.entries = append(v.entries, e)
	}
}

// controllerOf returns the vocabulary of an annotation and the rest of its key, or nil if it is not for an ingress controller.
func controllerOf(key string) (v *vocabulary, name string) {
	all := foreign()
	domain, name, _ := strings.Cut(key, "/")
	key = strings.ToLower(domain) + key[len(domain):]
	for _, prefix := range all.prefixes {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			return all.annotations[prefix], rest
		} else if prefix[0] == '*' && strings.Contains(key, prefix[1:]) {
			return all.annotations[prefix], name
		}
	}
	return nil, ""
}
