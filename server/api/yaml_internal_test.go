package api

import (
	"strings"
	"testing"
)

func TestAliases(t *testing.T) {
	repeat := func(value string, n int) string { return "a: &a " + value + "\nb: [" + strings.Repeat("*a,", n) + "]" }
	const excessive = "yaml: document contains excessive aliasing"
	const directive = "yaml: the directive %TAG is not supported"
	for name, c := range map[string]struct{ yaml, want string }{
		"few":                  {repeat("{x: 1}", 2), `{"a":{"x":1},"b":[{"x":1},{"x":1}]}`},
		"merge":                {"a: &a {x: 1}\nb: {<<: *a, z: 2}", `{"a":{"x":1},"b":{"x":1,"z":2}}`},
		"string":               {repeat(strings.Repeat("x", 100_000), 30_000), excessive},
		"binary":               {repeat("!!binary "+strings.Repeat("QUFB", 25_000), 30_000), excessive},
		"number":               {repeat(strings.Repeat("1", 100_000), 30_000), excessive},
		"nested":               {repeat(strings.Repeat("x", 1000), 100) + "\nc: &c [" + strings.Repeat("*a,", 100) + "]\nd: [" + strings.Repeat("*c,", 100) + "]", excessive},
		"cycle":                {"a: &a [*a]", excessive},
		"tags":                 {"%TAG !e! long\n---\na: !e!a 1", directive},
		"tags after a comment": {"# a\u2028%TAG\t!e! long\n---\na: !e!a 1", directive},
		"tags in UTF-16":       {"\xfe\xff\x00" + strings.Join(strings.Split("%TAG !e! long\n---\na: !e!a 1", ""), "\x00"), directive},
		"tags in a value":      {"a: |\n  %TAG !e! x", `{"a":"%TAG !e! x"}`},
		"no anchor":            {"a: &a 1\nb: *b", "yaml: unknown anchor 'b' referenced"},
	} {
		js, err := yamlToJSON([]byte(c.yaml))
		if err != nil {
			js = []byte(err.Error())
		}
		if string(js) != c.want {
			t.Errorf("%s: got %.100s, want %s", name, js, c.want)
		}
	}
}
