package weight_test

import (
	"encoding/json"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	appsv1 "k8s.io/api/apps/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apiruntime "k8s.io/apimachinery/pkg/runtime"

	"skiff/server/api/weight"
)

const n = 10_000

// kept returns the memory that the result of decode keeps in use.
func kept(decode func() any) int64 {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	v := decode()
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(v)
	return int64(after.HeapAlloc) - int64(before.HeapAlloc)
}

// covers checks a weight against the memory that was measured. Slices have spare capacity.
func covers(t *testing.T, what string, got, measured int64) {
	t.Helper()
	if got < measured*3/4 {
		t.Errorf("%s weighs %d, but takes %d bytes", what, got, measured)
	}
}

func list(item string) string { return "[" + item + strings.Repeat(","+item, n-1) + "]" }

func TestJSON(t *testing.T) {
	for name, text := range map[string]string{
		"empty items":     `{"spec":{"containers":` + list(`{}`) + `}}`,
		"null":            `{"spec":{"containers":` + list(`null`) + `}}`,
		"the wrong type":  `{"spec":{"containers":` + list(`0`) + `}}`,
		"an escaped key":  `{"spec":{"\u0063ontainers":` + list(`{}`) + `}}`,
		"after a quote":   `{"x":"\\\"[","spec":{"containers":` + list(`{}`) + `}}`,
		"inlined structs": `{"spec":{"ephemeralContainers":[{"env":` + list(`{"valueFrom":{"secretKeyRef":{}}}`) + `}]}}`,
		"pointers":        `{"spec":{"volumes":` + list(`{"rbd":{},"iscsi":{},"scaleIO":{},"ephemeral":{"volumeClaimTemplate":{}}}`) + `}}`,
		"small maps":      `{"spec":{"containers":` + list(`{"resources":{"limits":{"a":1},"requests":{"a":1}}}`) + `}}`,
	} {
		data := []byte(text)
		covers(t, name, weight.JSON(data, &corev1.Pod{}), kept(func() any { var p corev1.Pod; _ = json.Unmarshal(data, &p); return &p }))
		covers(t, name+" without a type", weight.JSON(data, nil), kept(func() any { var v any; _ = json.Unmarshal(data, &v); return v }))
	}
	if got := weight.JSON([]byte(`{"unknown":`+list(`{}`)+`,"data":{"a":"`+list(`{}`)+`"}}`), &corev1.ConfigMap{}); got > 4*n {
		t.Errorf("what is skipped or in a string weighs %d", got)
	}
}

type message interface {
	Marshal() ([]byte, error)
	Unmarshal([]byte) error
}

func TestProtobuf(t *testing.T) {
	keys, limits := map[string]string{}, make([]corev1.Container, n)
	for i := range n {
		keys[strconv.Itoa(i)] = ""
		limits[i].Resources.Limits = corev1.ResourceList{"a": {}}
	}
	for name, c := range map[string]struct{ from, into message }{
		"empty items":     {&corev1.Pod{Spec: corev1.PodSpec{Containers: make([]corev1.Container, n)}}, &corev1.Pod{}},
		"small maps":      {&corev1.Pod{Spec: corev1.PodSpec{Containers: limits}}, &corev1.Pod{}},
		"numbers":         {&corev1.PodSecurityContext{SupplementalGroups: make([]int64, n)}, &corev1.PodSecurityContext{}},
		"a map":           {&corev1.Pod{Labels: keys}, &corev1.Pod{}},
		"a list in a map": {&authorizationv1.SubjectAccessReviewSpec{Extra: map[string]authorizationv1.ExtraValue{"a": make([]string, n)}}, &authorizationv1.SubjectAccessReviewSpec{}},
	} {
		data, err := c.from.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		covers(t, name, weight.Protobuf(data, c.into), kept(func() any { _ = c.into.Unmarshal(data); return c.into }))
	}
	raw := []byte(list(`{"a":0}`))
	data, _ := (&appsv1.ControllerRevision{Data: apiruntime.RawExtension{Raw: raw}}).Marshal()
	covers(t, "embedded JSON", weight.Protobuf(data, &appsv1.ControllerRevision{}), weight.JSON(raw, nil))
}

// TestOverlappingEntries has entries whose values extend over all later ones, which the generated decoder accepts.
func TestOverlappingEntries(t *testing.T) {
	const length = 10_000
	var data []byte
	for i := range 1000 {
		entry := protowire.AppendVarint(append(protowire.AppendString([]byte{0x0a}, strconv.Itoa(i)), 0x12), length)
		data = protowire.AppendBytes(append(data, 0x12), entry)
	}
	data = protowire.AppendBytes(append(data, 0x7a), make([]byte, length)) // an unknown field
	covers(t, "the map", weight.Protobuf(data, &corev1.ConfigMap{}), kept(func() any { var c corev1.ConfigMap; _ = c.Unmarshal(data); return &c }))
}

func FuzzWeights(f *testing.F) {
	for _, seed := range []string{`{"spec":{"containers":[{"name":"a\`, `]]},"`, "\x12\x04\x12\x02\x0a\x00", "\x0a\x03\x5a\x01\x0a", "- a: [b"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if min(weight.JSON(data, &corev1.Pod{}), weight.JSON(data, nil), weight.Protobuf(data, &corev1.Pod{}), weight.YAML(data)) < 0 {
			t.Error("a weight is negative")
		}
	})
}
