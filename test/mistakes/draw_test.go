package mistakes

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestDraw(t *testing.T) {
	drawn, distinct := map[string]int{}, map[string]bool{}
	for seed := range uint64(200) {
		steps := Draw(seed, 12, nil)
		if again := Draw(seed, 12, nil); len(steps) != 12 || !slices.Equal(steps, again) {
			t.Fatalf("seed %d gives %s, and then %s", seed, steps, again)
		}
		if read := parse(t, steps.String()); !slices.Equal(read, steps) {
			t.Errorf("%s is read as %s", steps, read)
		}
		if len(after(t, NewWorld(), steps[:1]).Volumes) != 1 {
			t.Errorf("%s does not begin with a volume", steps)
		}
		distinct[steps.String()] = true
		for _, s := range steps {
			drawn[s.Verb]++
		}
	}
	if len(distinct) != 200 {
		t.Errorf("200 seeds give %d sequences", len(distinct))
	}
	for _, name := range Verbs() {
		if drawn[name] < 10 {
			t.Errorf("%s is drawn %d times in 200 sequences", name, drawn[name])
		}
	}
}

func TestDrawOnly(t *testing.T) {
	only := regexp.MustCompile(`^(append leader|restart) `)
	steps := Draw(1, 12, only)
	if len(steps) != 12 || slices.ContainsFunc(steps, func(s Step) bool { return !only.MatchString(s.String()) }) {
		t.Errorf("got %s", steps)
	}
	if steps := Draw(1, 12, regexp.MustCompile(`^undelete`)); len(steps) > 0 {
		t.Errorf("without a possible step: %s", steps)
	}
}

func TestParseErrors(t *testing.T) {
	for text, want := range map[string]string{
		"elect; dance p": `step 2: unknown verb "dance"`,
		"move p":         `step 1: expected "move ANY FILE"`,
		"stop leader":    `step 1: stop: "leader" is none of p, q, r, a`,
	} {
		if _, err := Parse(text); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}
