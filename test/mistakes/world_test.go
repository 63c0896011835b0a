package mistakes

import (
	"fmt"
	"maps"
	"testing"
)

func parse(t *testing.T, text string) Sequence {
	t.Helper()
	steps, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return steps
}

// after returns the world after steps that must all be possible.
func after(t *testing.T, w *World, steps Sequence) *World {
	t.Helper()
	for _, s := range steps {
		next, ok := w.After(s)
		if !ok {
			t.Fatalf("%s is not possible in: %s", s, steps)
		}
		w = next
	}
	return w
}

func TestStoredManifests(t *testing.T) {
	for text, want := range map[string]Files{
		"edit q shop.yaml; restart p; elect":                                {"shop.yaml": 1},
		"edit q shop.yaml; edit r shop.yaml":                                {"shop.yaml": 2},
		"stop q; edit q shop.yaml":                                          {"shop.yaml": 0},
		"stop q; edit q shop.yaml; edit p shop.yaml; start q":               {"shop.yaml": 1},
		"move q shop.yaml":                                                  {"apps/shop.yaml": 0},
		"append p blog.yaml home/c a; remove p shop.yaml":                   {"blog.yaml": 1},
		"append p blog.yaml home/c a; edit q shop.yaml; remove p shop.yaml": {"blog.yaml": 1, "shop.yaml": 2},
		"edit p shop.yaml; move q shop.yaml":                                {"shop.yaml": 1},
		"append p apps/blog.yaml home/c a; remove p apps/blog.yaml":         {"apps/blog.yaml": 1, "shop.yaml": 0},
		"append p blog.yaml home/c a; rebuild q; install p":                 {"blog.yaml": 1, "shop.yaml": 0},
		"withdraw shop.yaml; uninstall q; install q":                        {},
		"remove p shop.yaml":                                                {"shop.yaml": 0},
		"append p blog.yaml home/c a; empty p":                              {"blog.yaml": 1, "shop.yaml": 0},
		"withdraw shop.yaml; restart p":                                     {},
		"backup p monday; edit p shop.yaml; restore p monday":               {"shop.yaml": 0},
		"edit p shop.yaml; uninstall q; install q":                          {"shop.yaml": 1},
		"edit p shop.yaml; rebuild q":                                       {"shop.yaml": 0},
	} {
		if got := after(t, NewWorld(), parse(t, text)).Stored; !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}

func TestFates(t *testing.T) {
	const app = "append p shop.yaml home/c a; "
	for text, want := range map[string]Fate{
		app + "cut p shop.yaml home/c":                                                    Claimed,
		app + "withdraw shop.yaml; recover q; uninstall a":                                Claimed,
		app + "apply work/d p; delete-namespace work":                                     Claimed,
		app + "delete-namespace home":                                                     Deleted,
		app + "delete-claim home/c; undelete home/c":                                      Claimed,
		app + "backup p monday; restore q monday":                                         Claimed,
		"backup p monday; " + app + "restore p monday":                                    Orphaned,
		"backup p monday; " + app + "backup p friday; restore p monday; restore p friday": Claimed,
		"backup p monday; " + app + "delete-claim home/c; restore p monday":               Deleted,
		app + "backup p monday; delete-claim home/c; restore p monday":                    Disputed,
		app + "delete-claim home/c; backup p monday; restore p monday":                    Deleted,
		app + "delete-claim home/c; backup p monday; undelete home/c; restore p monday":   Disputed,
		app + "rebuild a":  Orphaned,
		"split p home/c a": Orphaned,
	} {
		if got := after(t, NewWorld(), parse(t, text)).Volumes["home/c"].Fate; got != want {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}

// TestImpossible has sequences whose last step is skipped, and leaves the world as it was.
func TestImpossible(t *testing.T) {
	for _, text := range []string{
		"stop p; stop q",
		"stop p; elect",
		"stop p; uninstall q",
		"demote p; demote q; demote r",
		"edit a shop.yaml",
		"recover p; remove q shop.yaml",
		"stop a; append p shop.yaml home/c a",
		"apply home/c a; undelete home/c",
		"apply home/c a; delete-claim home/c; stop a; undelete home/c",
		"backup p monday; uninstall q; restore q monday",
		"backup p monday; rebuild p; restore p monday",
		"rejoin q",
	} {
		steps := parse(t, text)
		w := after(t, NewWorld(), steps[:len(steps)-1])
		before := fmt.Sprint(*w)
		if _, ok := w.After(steps[len(steps)-1]); ok || fmt.Sprint(*w) != before {
			t.Errorf("%s: possible: %t; the world was %s, and is %v", text, ok, before, *w)
		}
	}
}

func TestRepairs(t *testing.T) {
	for seed := range uint64(200) {
		steps := Draw(seed, 12, nil)
		w := after(t, NewWorld(), steps)
		w = after(t, w, w.Repairs())
		for name, b := range w.Boxes {
			if b.State != Running {
				t.Errorf("%s: %s does not run after the repairs", steps, name)
			}
		}
		for app, v := range w.Volumes {
			if v.Fate != Claimed {
				t.Errorf("%s: %s has no claim after the repairs", steps, app)
			}
		}
	}
}
