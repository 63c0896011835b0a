package registry

import (
	"fmt"
	"testing"

	"skiff/store"
	"skiff/store/storetest"
)

func TestUsagesOfDeletedNamespacesAreDropped(t *testing.T) {
	r, allowance := &Registry{backend: storetest.NewMemory(t)}, &Allowance{}
	if _, err := r.backend.Txn(t.Context(), store.Op{Key: "namespaces/full", Value: []byte("{}")}); err != nil {
		t.Fatal(err)
	}
	full := r.usageOf(t.Context(), usageKey{allowance, "full"})
	for i := range 1000 {
		r.usageOf(t.Context(), usageKey{allowance, fmt.Sprint("gone-", i)})
	}
	if len(r.usages) > 50 || r.usageOf(t.Context(), usageKey{allowance, "full"}) != full {
		t.Errorf("%d usages are kept, or not that of the namespace that exists", len(r.usages))
	}
}
