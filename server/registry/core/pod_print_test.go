package core_test

import (
	"math/rand"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/randfill"

	"skiff/server/registry/core"
)

// The fields that are decoded for a Table give the same row as the whole pod.
func TestPodCellFields(t *testing.T) {
	pods := newWorld(t, "10.96.0.0/12", core.Deps{}).store("pods")
	words := []string{"", "a", "Always", "True", "Ready", "Initialized", "Completed", "Running", "Succeeded", "NodeLost"}
	filler := randfill.New().RandSource(rand.NewSource(1)).NilChance(0.3).NumElements(0, 3).MaxDepth(9).Funcs(
		func(s *string, c randfill.Continue) { *s = words[c.Intn(len(words))] },
		func(p *corev1.ContainerRestartPolicy, c randfill.Continue) { *p = corev1.ContainerRestartPolicyAlways },
		func(*resource.Quantity, randfill.Continue) {},
		func(t *metav1.Time, c randfill.Continue) { t.Time = time.Unix(c.Int63n(1<<29), 0) },
	)
	synctest.Test(t, func(t *testing.T) { // ages do not change
		for range 300 {
			p := &corev1.Pod{}
			filler.Fill(p)
			p.Spec.Priority = ptr.To[int32](1)
			value, err := p.Marshal()
			if err != nil {
				t.Fatal(err)
			}
			part, err := pods.DecodeCellFields("key", value, 1)
			if err != nil {
				t.Fatal(err)
			}
			r := pods.Resource()
			got, want := append(r.Cells(part), r.RowConditions(part)), append(r.Cells(p), r.RowConditions(p))
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("got row %v, want %v", got, want)
			}
			if part.(*corev1.Pod).Spec.Priority != nil {
				t.Fatal("a field that no cell needs was decoded")
			}
		}
	})
	if _, err := pods.DecodeCellFields("key", []byte{0x12, 2, 0x12, 9}, 1); err == nil {
		t.Error("a malformed value was decoded")
	}
}
