package mistakes

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// choices has the values of the parameters that do not depend on the world. Those that are repeated are drawn more often.
var choices = map[string][]string{
	"ANY":       append([]string{Leader, Leader}, Boxes...),
	"BOX":       Boxes,
	"NODE":      Boxes,
	"FILE":      {"shop.yaml", "shop.yaml", "blog.yaml", "apps/shop.yaml", "apps/blog.yaml"},
	"NAMESPACE": {"home", "work"},
	"BACKUP":    {"monday", "friday"},
}

// Draw returns the sequence of a seed, with n steps, of which the first creates a volume. If only is
// not nil, the text of each step matches it; if no such step is possible, the sequence ends early.
func Draw(seed uint64, n int, only *regexp.Regexp) (steps Sequence) {
	random := rand.New(rand.NewPCG(seed, 0))
	w := NewWorld()
	for tries := 0; len(steps) < n && tries < 1000; tries++ {
		v := drawVerb(random)
		if len(steps) == 0 && !strings.Contains(v.params, "NEW") {
			continue
		}
		// With several tries, a verb is drawn by its weight even if few of its arguments fit.
		for range 20 {
			s := drawStep(random, v, w)
			if next, ok := w.After(s); ok && (only == nil || only.MatchString(s.String())) {
				w, steps, tries = next, append(steps, s), 0
				break
			}
		}
	}
	return steps
}

func drawVerb(random *rand.Rand) verb {
	var urn []verb
	for _, v := range verbs {
		urn = append(urn, slices.Repeat([]verb{v}, v.weight)...)
	}
	return pick(random, urn)
}

func drawStep(random *rand.Rand, v verb, w *World) Step {
	s := Step{Verb: v.name}
	for param := range strings.FieldsSeq(v.params) {
		switch param {
		case "NEW":
			s.App = fmt.Sprintf("%s/c%d", pick(random, choices["NAMESPACE"]), len(w.Volumes)+1)
		case "APP":
			s.App = pick(random, w.Apps())
		default:
			*s.field(param) = pick(random, choices[param])
		}
	}
	return s
}

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }
