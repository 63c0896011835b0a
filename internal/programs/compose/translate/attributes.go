package translate

import (
	_ "embed"
	"reflect"
	"strings"
)

//go:embed attributes.txt
var attributesText string

// rule is an entry of attributes.txt.
type rule struct{ verdict, reason string }

type rules map[string]rule

func readRules() rules {
	all := rules{}
	var prefix string
	var r rule
	for line := range strings.Lines(attributesText) {
		switch words := strings.Fields(line); {
		case len(words) == 0 || words[0] == "#":
		case line[0] != '\t':
			prefix, r = strings.TrimPrefix(words[1], "-"), rule{words[0], strings.Join(words[2:], " ")}
		default:
			for _, word := range words {
				all[prefix+word] = r
			}
		}
	}
	return all
}

// child returns the pattern for an attribute of what a pattern matches, and its rule. It is empty for an unknown one.
func (all rules) child(parent, key string) (string, rule) {
	switch parent {
	case "jobs.*":
		parent = "services.*"
	case "services.*.pre_start.[]":
		if key != "per_replica" {
			parent = "services.*"
		}
	}
	pattern := strings.TrimPrefix(parent+"."+key, ".")
	if _, named := all[parent+".*"]; named {
		pattern = parent + ".*"
	}
	return pattern, all[pattern]
}

// checkAttributes warns about, or refuses, the attributes in use that are not translated.
func (t *translator) checkAttributes() {
	for section, inactive := range map[string][]string{"services": sorted(t.DisabledServices), "jobs": sorted(t.DisabledJobs)} {
		all, _ := t.Model[section].(map[string]any)
		for _, name := range inactive {
			delete(all, name)
		}
	}
	all := readRules()
	if t.request.Built {
		all["services.*.build"] = rule{"warn", "the image has to exist"}
	}
	t.checkValue(all, "", "", t.Model)
}

func (t *translator) checkValue(all rules, where, pattern string, value any) {
	if list, ok := value.([]any); ok {
		for _, item := range list {
			t.checkValue(all, where, pattern+".[]", item)
		}
	}
	attributes, _ := value.(map[string]any)
	for _, key := range sorted(attributes) {
		pattern, r := all.child(pattern, key)
		switch where := strings.TrimPrefix(where+"."+key, "."); {
		case r.verdict == "translate":
			t.checkValue(all, where, pattern, attributes[key])
		case strings.HasPrefix(key, "x-") || isEmpty(attributes[key]):
		case r.verdict == "warn":
			t.warn(where, "has no effect: %s", r.reason)
		case r.verdict == "refuse":
			t.refuse(where, "%s", r.reason)
		default:
			t.refuse(where, "Skiff does not know this attribute: remove it")
		}
	}
}

func isEmpty(value any) bool {
	v := reflect.ValueOf(value)
	return !v.IsValid() || v.IsZero() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0
}
