package budget

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestBudget(t *testing.T) {
	b := New(256 << 20)
	one, two := &corev1.Pod{Namespace: "a", UID: "1"}, &corev1.Pod{Namespace: "a", UID: "2"}
	other := &corev1.Pod{Namespace: "b", UID: "3"}
	expect := func(what string, err error, fits bool) {
		t.Helper()
		if fits != (err == nil) {
			t.Errorf("%s: %v", what, err)
		}
	}
	expect("files", b.Charge(one, Kernel, "files", 20<<20), true)
	expect("a container", b.Charge(one, Runtime, "c", 10<<20), true)
	expect("the same files again", b.Charge(one, Kernel, "files", 20<<20), true)
	expect("another pod", b.Charge(two, Kernel, "files", 20<<20), false)
	expect("another namespace", b.ChargeEntries(other, "volumes", maxEntries), true)
	expect("another mount", b.ChargeEntries(other, "volumes", maxEntries+1), false)
	b.Release(one.UID, Kernel)
	expect("after the pod has ended", b.Charge(two, Kernel, "files", 20<<20), true)
	expect("while its container exists", b.Charge(two, Runtime, "c", 10<<20), false)
	b.Release(one.UID, Runtime)
	b.Release(two.UID, Kernel)
	b.Release(other.UID, Kernel)
	if len(b.used)+len(b.accounts) > 0 {
		t.Errorf("%v and %v are left", b.used, b.accounts)
	}
}
