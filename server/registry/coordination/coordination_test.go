package coordination

import (
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// TestTakeoverAfterPowerCut has a lease of a minute, held by a.
func TestTakeoverAfterPowerCut(t *testing.T) {
	const never = -1
	for name, tc := range map[string]struct {
		holder string
		// These are ages.
		renewal, restart time.Duration
		refused          bool
	}{
		"renewals may be lost":         {"b", 5 * time.Minute, 59 * time.Second, true},
		"even those have expired":      {"b", 5 * time.Minute, time.Minute, false},
		"no power cut":                 {"b", 5 * time.Minute, never, false},
		"expired long before":          {"b", 8 * time.Minute, time.Second, false},
		"taken although it is current": {"b", 30 * time.Second, time.Second, false},
		"renewed":                      {"a", 5 * time.Minute, time.Second, false},
		"released":                     {"", 5 * time.Minute, time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			old := &coordinationv1.LeaseSpec{HolderIdentity: new("a"), LeaseDurationSeconds: new(int32(60)), RenewTime: &metav1.MicroTime{Time: time.Now().Add(-tc.renewal)}}
			var restart time.Time
			if tc.restart != never {
				restart = time.Now().Add(-tc.restart)
			}
			if errs := validateTakeover(&coordinationv1.LeaseSpec{HolderIdentity: &tc.holder}, old, restart); (len(errs) > 0) != tc.refused {
				t.Errorf("%s: got %v", name, errs)
			}
		})
	}
}

func TestRenewal(t *testing.T) {
	type lease = coordinationv1.Lease
	now := new(metav1.NowMicro())
	for name, tc := range map[string]struct {
		change func(*lease)
		want   bool
	}{
		"times":          {func(l *lease) { l.Spec.AcquireTime = now }, true},
		"managed fields": {func(l *lease) { l.ManagedFields = make([]metav1.ManagedFieldsEntry, 1) }, true},
		"expired time":   {func(l *lease) { l.Spec.RenewTime = &metav1.MicroTime{Time: now.Add(2 * time.Second)} }, false},
		"holder":         {func(l *lease) { l.Spec.HolderIdentity = new("b") }, false},
		"duration":       {func(l *lease) { l.Spec.LeaseDurationSeconds = new(int32(600)) }, false},
		"annotations":    {func(l *lease) { l.Annotations = map[string]string{"a": "b"} }, false},
		"finalizers":     {func(l *lease) { l.Finalizers = []string{"a"} }, false},
	} {
		old := &lease{Spec: coordinationv1.LeaseSpec{HolderIdentity: new("a"), LeaseDurationSeconds: new(int32(2))}}
		l := old.DeepCopy()
		if l.Spec.RenewTime = now; renewal(l, old) {
			t.Fatal("the first renewal may be lost")
		}
		old.Spec.RenewTime = &metav1.MicroTime{Time: now.Add(-time.Second)}
		if tc.change(l); renewal(l, old) != tc.want {
			t.Errorf("a change of the %s counts as a renewal: %v", name, !tc.want)
		}
	}
}
