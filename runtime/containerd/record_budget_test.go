package containerd

import (
	"fmt"
	"testing"
)

func TestAdmitRecord(t *testing.T) {
	const room, small = 8 * largeRecord, largeRecord / 2
	var crowd []record
	for name := range rune(room / small) {
		crowd = append(crowd, record{"a", string('A' + name), small})
	}
	half := record{"a", "one", room / 2}
	full := []record{half, {"b", "two", room / 2}}
	for name, tc := range map[string]struct {
		others []record
		added  record
		fits   bool
	}{
		"half of the room":                  {nil, half, true},
		"more than half":                    {nil, record{"a", "one", room/2 + 1}, false},
		"large in a full namespace":         {full[:1], record{"a", "new", largeRecord}, false},
		"large next to a full namespace":    {full[:1], full[1], true},
		"large on a full node":              {full, record{"c", "new", largeRecord}, false},
		"ordinary on a full node":           {full, record{"a", "new", small}, true},
		"a restart on a full node":          {full, half, true},
		"a restart that has grown too much": {full, record{"a", "one", room}, false},
		"the last instance counts once":     {[]record{half, half}, full[1], true},
		"too many ordinary ones":            {crowd, record{"a", "new", small}, false},
		"ordinary next to too many":         {crowd, record{"b", "new", small}, true},
	} {
		if err := tc.added.admit(tc.others, room); (err == nil) != tc.fits {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestGreedyNamespaces lets one namespace after the other take all that it can.
func TestGreedyNamespaces(t *testing.T) {
	const room, size = minRecordRoom, 16 << 10
	var all []record
	for namespace := range 20 {
		before := len(all)
		for {
			r := record{fmt.Sprint(namespace), fmt.Sprint(len(all)), size}
			if r.admit(all, room) != nil {
				break
			}
			all = append(all, r)
		}
		if want := room / size >> namespace; len(all)-before != want {
			t.Errorf("namespace %d has %d records, want %d", namespace, len(all)-before, want)
		}
	}
}
