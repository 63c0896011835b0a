package oracle

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// difference is a difference between two responses.
type difference struct {
	// what describes the difference without names and values, so that it is the same for many
	// objects.
	what string
	// upstream and skiff are the differing values.
	upstream, skiff string
}

// compare returns the differences between responses: in the fields of the error if one of them is
// an error, otherwise in the fields of the object, and in warnings. If upstream panicked, or has no
// Table, there is nothing to compare.
func compare(upstream, skiff answer) (list []difference) {
	switch {
	case upstream.panicked, upstream.code == http.StatusNotAcceptable:
		return nil
	case upstream.failure != nil || skiff.failure != nil:
		list = compareFailures(upstream, skiff)
	default:
		dropSystemFields(upstream.body)
		dropSystemFields(skiff.body)
		walk(upstream.body, skiff.body, "", &list)
	}
	sameVerdict := (upstream.failure == nil) == (skiff.failure == nil)
	if a, b := strings.Join(upstream.warnings, "\n"), strings.Join(skiff.warnings, "\n"); a != b && sameVerdict {
		list = append(list, difference{"warnings", a, b})
	}
	return list
}

// dropSystemFields removes metadata that differs between servers.
func dropSystemFields(body map[string]any) {
	if meta, ok := body["metadata"].(map[string]any); ok {
		if list, ok := meta["managedFields"].([]any); ok {
			if body["kind"] == "DaemonSet" {
				disownTemplateGeneration(list)
			}
			meta["managedFields"] = managedFields(list)
		}
		delete(meta, "resourceVersion")
	}
	items, _ := body["items"].([]any)
	for _, item := range items {
		if item, ok := item.(object); ok {
			dropSystemFields(item)
		}
	}
}

// compareFailures compares the reasons and the fields. It ignores the order of causes and their
// messages, because upstream's depend on which of its two validations found them.
func compareFailures(upstream, skiff answer) (list []difference) {
	missing, extra := "missing cause: ", "cause too much: "
	if skiff.failure == nil {
		missing = "accepted in spite of: "
	} else if upstream.failure == nil {
		extra = "refused for: "
	}
	a, b := causes(upstream.failure), causes(skiff.failure)
	for _, at := range union(a, b) {
		theirs, ours := strings.Join(a[at], "\n"), strings.Join(b[at], "\n")
		if len(a[at]) > len(b[at]) {
			list = append(list, difference{missing + at, theirs, ours})
		} else if len(a[at]) < len(b[at]) {
			list = append(list, difference{extra + at, theirs, ours})
		}
	}
	switch {
	case len(list) > 0:
	case upstream.code != skiff.code:
		list = append(list, difference{fmt.Sprintf("code %d instead of %d", skiff.code, upstream.code), message(upstream), message(skiff)})
	case (len(a) == 0 || upstream.code == http.StatusConflict) && wording(upstream.failure) != wording(skiff.failure):
		list = append(list, difference{"message", message(upstream), message(skiff)})
	}
	return list
}

func message(a answer) string {
	if a.failure == nil {
		return "accepted"
	}
	return a.failure.Message
}

// unsteady matches the parts of messages that differ between equal servers: the patched object, which
// has a revision, and the fields that do not fit a schema, of which a random one is found first.
var unsteady = regexp.MustCompile(`(patch: Invalid value: )"(?:[^"\\]|\\.)*"|(failed to (?:create typed|convert) \w+ object(?: \([^)]*\))?|failed to prune fields)(?s:.*)`)

// wording returns the reason of an error, and the sorted words of its message, because errors are
// often collected in random order.
func wording(s *metav1.Status) string {
	words := strings.FieldsFunc(unsteady.ReplaceAllString(s.Message, "$1$2"), func(r rune) bool { return strings.ContainsRune(" \n,[]", r) })
	slices.Sort(words)
	return string(s.Reason) + " " + strings.Join(words, " ")
}

var index = regexp.MustCompile(`\[[^\]]*\]`)

// causes returns the distinct messages by reason and field.
func causes(s *metav1.Status) map[string][]string {
	found := map[string][]string{}
	if s == nil || s.Details == nil {
		return found
	}
	for _, c := range s.Details.Causes {
		at := string(c.Type) + " " + index.ReplaceAllString(c.Field, "[]")
		found[at] = append(found[at], c.Field+": "+c.Message)
	}
	for at, texts := range found {
		slices.Sort(texts)
		found[at] = slices.Compact(texts)
	}
	return found
}

func union[V any](a, b map[string]V) []string {
	all := maps.Clone(a)
	if all == nil {
		all = map[string]V{}
	}
	maps.Copy(all, b)
	return slices.Sorted(maps.Keys(all))
}

// walk adds the fields that differ between two JSON documents.
func walk(upstream, skiff any, at string, list *[]difference) {
	switch a := upstream.(type) {
	case map[string]any:
		if b, ok := skiff.(map[string]any); ok {
			for _, k := range union(a, b) {
				walk(a[k], b[k], at+"."+k, list)
			}
			return
		}
	case []any:
		if b, ok := skiff.([]any); ok && len(a) == len(b) {
			for i := range a {
				walk(a[i], b[i], at+"[]", list)
			}
			return
		}
	}
	if !reflect.DeepEqual(upstream, skiff) && !(empty(upstream) && empty(skiff)) {
		*list = append(*list, difference{"field " + at, show(upstream), show(skiff)})
	}
}

// empty reports whether a list is empty or missing. These are equivalent in protobuf, in which
// objects are stored.
func empty(v any) bool {
	list, ok := v.([]any)
	return v == nil || ok && len(list) == 0
}

func show(v any) string {
	if v == nil {
		return "nothing"
	}
	b, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(b)
}
