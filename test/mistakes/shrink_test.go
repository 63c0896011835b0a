package mistakes

import (
	"regexp"
	"testing"
)

func TestShrink(t *testing.T) {
	steps := parse(t, "apply work/b q; backup p monday; stop r; append p shop.yaml home/c a; edit q shop.yaml; start r; "+
		"delete-claim home/c; kill a; undelete home/c; restart p; restore q monday; rejoin p")
	for fault, want := range map[string]string{
		`append .*restart p`: "append p shop.yaml home/c a; restart p",
		`kill a`:             "kill a",
		// The steps that make the faulty one possible stay.
		`undelete`: "append p shop.yaml home/c a; delete-claim home/c; undelete home/c",
		`rejoin`:   "backup p monday; restore q monday; rejoin p",
	} {
		asked := map[string]bool{}
		got := Shrink(steps, func(less Sequence) bool {
			if asked[less.String()] {
				t.Errorf("%s: asked twice about %s", fault, less)
			}
			asked[less.String()] = true
			return regexp.MustCompile(fault).MatchString(less.String())
		})
		if got.String() != want || len(asked) > 2*len(steps) {
			t.Errorf("%s: got %s after %d runs, want %s", fault, got, len(asked), want)
		}
	}
}
