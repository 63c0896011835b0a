package fieldmanager_test

import (
	"encoding/json"
	"fmt"
	"math/rand"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"skiff/server/api/fieldmanager"
	"skiff/server/api/typeconverter"
)

const customSchema = `
type: object
properties:
  spec:
    type: object
    properties:
      size: {type: integer}
      tags: {type: array, x-kubernetes-list-type: set, items: {type: string}}
      numbers: {type: array, x-kubernetes-list-type: set, items: {type: integer}}
      args: {type: array, items: {type: string}}
      selector: {type: object, x-kubernetes-map-type: atomic, additionalProperties: {type: string}}
      groups: {type: object, additionalProperties: {type: object, properties: {a: {type: string}, b: {type: string}}}}
      values: {x-kubernetes-preserve-unknown-fields: true}
      ports:
        type: array
        x-kubernetes-list-type: map
        x-kubernetes-list-map-keys: [port, name]
        items: {type: object, properties: {name: {type: string}, port: {type: integer, default: 80}, note: {type: string}}}
  status: {type: object, x-kubernetes-preserve-unknown-fields: true}
`

func versionOf(example runtime.Object, structural string) fieldmanager.Version {
	t := reflect.TypeOf(example).Elem()
	v := fieldmanager.Version{Kind: corev1.SchemeGroupVersion.WithKind(t.Name())}
	v.New = func() runtime.Object { return reflect.New(t).Interface().(runtime.Object) }
	v.Types = typeconverter.New(v.New, func() ([]byte, error) {
		s := &apiextensionsv1.JSONSchemaProps{}
		if err := yaml.Unmarshal([]byte(structural), s); err != nil {
			return nil, err
		}
		return s.Marshal()
	})
	return v
}

// TestLikeLibrary makes random sequences of writes, and compares each result that the package
// computes itself with the library's. SKIFF_SEQUENCES=1000 makes more of them.
func TestLikeLibrary(t *testing.T) {
	sequences := 10
	if n, err := strconv.Atoi(os.Getenv("SKIFF_SEQUENCES")); err == nil {
		sequences = n
	}
	for _, example := range []runtime.Object{
		&corev1.ConfigMap{}, &corev1.Service{}, &corev1.Pod{}, &corev1.Node{}, &rbacv1.ClusterRole{}, &appsv1.ControllerRevision{}, &unstructured.Unstructured{},
	} {
		version := versionOf(example, customSchema)
		t.Run(version.Kind.Kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var updates, applies int
				for seed := range sequences {
					s := sequence{generator: generator{rand.New(rand.NewSource(int64(seed))), t, version}, seed: seed, applied: map[string]map[string]any{}}
					s.run()
					updates, applies = updates+s.updates, applies+s.applies
				}
				t.Logf("compared %d updates and %d applies", updates, applies)
				if updates < sequences/2 || applies < sequences/2 {
					t.Error("too few writes were computed without the library")
				}
			})
		})
	}
}

// sequence is the history of one object.
type sequence struct {
	generator
	seed int
	live runtime.Object
	// applied has the last configuration of each manager.
	applied map[string]map[string]any
	// updates and applies count the comparisons.
	updates, applies int
}

func (s *sequence) run() {
	s.live = s.version.New()
	s.live.GetObjectKind().SetGroupVersionKind(s.version.Kind)
	for range 16 {
		time.Sleep(time.Duration(s.Intn(2)) * time.Second)
		m := pick(s.Rand,
			fieldmanager.Manager{},
			fieldmanager.Manager{Filter: fieldmanager.Filter{Reset: []string{"status"}}},
			fieldmanager.Manager{Subresource: "status", Filter: fieldmanager.Filter{Reset: []string{"spec", "metadata.labels"}}},
			fieldmanager.Manager{Subresource: "resize", Filter: fieldmanager.Filter{Only: []string{"spec.containers.*.resources", "spec.ports.*.name"}}},
		)
		m.Version = s.version
		if manager := pick(s.Rand, "a", "b", ""); s.Intn(2) == 0 {
			s.update(m, manager)
		} else {
			s.apply(m, manager)
		}
	}
}

func (s *sequence) update(m fieldmanager.Manager, manager string) {
	want := s.objectOf(s.mix(s.contentOf(s.live), s.object(), s.Intn(2) == 0).(map[string]any))
	if s.Intn(2) == 0 {
		fieldmanager.EntriesOf(s.live).SetIn(want)
	}
	got := want.DeepCopyObject()
	direct := fieldmanager.UpdateDirectly(m, s.live, got, manager)
	want = s.canonical(want)
	if err := fieldmanager.UpdateByLibrary(m, s.canonical(s.live), want, manager); err != nil {
		return // an invalid object
	}
	if direct {
		s.updates++
		s.compare(fmt.Sprintf("update by %q with %+v", manager, m.Filter), got, want)
	}
	s.live = want
}

func (s *sequence) apply(m fieldmanager.Manager, manager string) {
	key := manager + "/" + m.Subresource
	base, again := s.applied[key]
	if !again {
		base = s.contentOf(s.live)
	}
	config := s.named(s.mix(base, s.object(), !again || s.Intn(4) == 0).(map[string]any))
	force, before := s.Intn(3) > 0, s.show(s.live)+s.show(config)
	got := fieldmanager.ApplyDirectly(m, s.live, config, manager, force)
	want, err := fieldmanager.ApplyByLibrary(m, s.live, config, manager, force)
	if before != s.show(s.live)+s.show(config) {
		s.t.Fatalf("seed %d: an apply modified its input", s.seed)
	}
	what := fmt.Sprintf("apply by %q with %+v of %s", manager, m.Filter, s.show(config))
	if got != nil && err != nil {
		s.t.Fatalf("seed %d: %s\nto %s\nsucceeded, want %v", s.seed, what, s.show(s.live), err)
	}
	if got != nil {
		s.applies++
		s.compare(what, got, want)
	}
	if err == nil {
		s.live, s.applied[key] = want, config.Object
	}
}

// canonical returns an object as it is decoded from its JSON. Within atomic lists, the library would take another form of
// the same value, such as an empty slice for nil, as a change.
func (s *sequence) canonical(obj runtime.Object) runtime.Object {
	out := s.version.New()
	if err := json.Unmarshal([]byte(s.show(obj)), out); err != nil {
		s.t.Fatal(err)
	}
	return out
}

func (s *sequence) show(obj runtime.Object) string {
	js, err := json.Marshal(obj)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(js)
}

func (s *sequence) compare(what string, got, want runtime.Object) {
	if a, b := s.show(got), s.show(want); a != b {
		s.t.Fatalf("seed %d: %s\nto   %s\ngot  %s\nwant %s", s.seed, what, s.show(s.live), a, b)
	}
}

func parse(t *testing.T, v fieldmanager.Version, text string) *unstructured.Unstructured {
	t.Helper()
	js, err := yaml.YAMLToJSON([]byte("apiVersion: v1\nkind: " + v.Kind.Kind + "\nmetadata: {name: a, uid: a}\n" + text))
	u := &unstructured.Unstructured{}
	if err != nil || u.UnmarshalJSON(js) != nil {
		t.Fatalf("cannot parse %s: %v", text, err)
	}
	return u
}

func TestFieldBecomesAtomic(t *testing.T) {
	const selector = "{type: object, properties: {selector: {type: object, additionalProperties: {type: string}%s}}}"
	before := fieldmanager.Manager{Version: versionOf(&unstructured.Unstructured{}, fmt.Sprintf(selector, ""))}
	after := fieldmanager.Manager{Version: versionOf(&unstructured.Unstructured{}, fmt.Sprintf(selector, ", x-kubernetes-map-type: atomic"))}
	live, err := before.Apply(nil, parse(t, before.Version, "selector: {a: b}"), "first", false)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := after.Apply(live, parse(t, after.Version, "selector: {c: d}"), "second", false); !apierrors.IsConflict(err) {
		t.Errorf("got %v, want a conflict with the owner of a part", err)
	}
}

func TestOldestUpdatesAreMerged(t *testing.T) {
	m := fieldmanager.Manager{Version: versionOf(&corev1.ConfigMap{}, "")}
	live := &corev1.ConfigMap{}
	for i := range 30 {
		obj := live.DeepCopy()
		obj.UID = "a"
		metav1.SetMetaDataLabel(&obj.ObjectMeta, strconv.Itoa(i), "")
		if err := m.Update(live, obj, strconv.Itoa(i)); err != nil {
			t.Fatal(err)
		}
		live = obj
	}
	if n := len(live.ManagedFields); n != 10 {
		t.Errorf("got %d entries, want 10", n)
	}
}

func TestHostileEntries(t *testing.T) {
	m := fieldmanager.Manager{Version: versionOf(&corev1.ConfigMap{}, "")}
	live := &corev1.ConfigMap{UID: "a", Data: map[string]string{"a": "b"}}
	if err := m.Update(nil, live, "first"); err != nil {
		t.Fatal(err)
	}
	var wide strings.Builder
	for i := 150_000; i > 0; i-- {
		fmt.Fprintf(&wide, `"f:%06d":{},`, i)
	}
	for name, raw := range map[string]string{
		"deep":      strings.Repeat(`{"f:a":`, 9000) + "{}" + strings.Repeat("}", 9000),
		"endless":   strings.Repeat(`{"f:a":`, 400_000),
		"wide":      "{" + wide.String() + `".":{}}`,
		"truncated": `{"f:a\`,
		"no JSON":   "\xff",
	} {
		obj := live.DeepCopy()
		obj.ManagedFields[0].FieldsV1.SetRawString(raw)
		if fieldmanager.Validate(obj.ManagedFields) == nil {
			t.Errorf("%s: the entries are valid", name)
		}
		if _ = m.Update(live, obj, "second"); !reflect.DeepEqual(obj.ManagedFields[0].FieldsV1, live.ManagedFields[0].FieldsV1) {
			t.Errorf("%s: the entries were accepted", name)
		}
	}
}

// TestLongPaths checks that errors cannot be far larger than the request.
func TestLongPaths(t *testing.T) {
	m := fieldmanager.Manager{Version: versionOf(&corev1.Pod{}, "")}
	container := map[string]any{"name": strings.Repeat("a", 50_000), "args": slices.Repeat([]any{int64(1)}, 20_000)}
	config := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Pod", "spec": map[string]any{"containers": []any{container}}}}
	if _, err := m.Apply(nil, config, "first", false); !apierrors.IsRequestEntityTooLargeError(err) {
		t.Errorf("got %.200v", err)
	}
}

// BenchmarkUpdate compares both ways for typical writes.
func BenchmarkUpdate(b *testing.B) {
	pod := &corev1.Pod{UID: "a", Labels: map[string]string{"app": "a"}}
	pod.Spec.Containers = []corev1.Container{{
		Name: "c", Image: "app", Args: []string{"a"}, Env: []corev1.EnvVar{{Name: "A", Value: "1"}, {Name: "B", Value: "2"}},
		Ports: []corev1.ContainerPort{{ContainerPort: 80, Protocol: "TCP"}}, VolumeMounts: []corev1.VolumeMount{{Name: "a", MountPath: "/a"}},
	}}
	running := pod.DeepCopy()
	running.Status = corev1.PodStatus{Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{{Type: corev1.PodReady}, {Type: corev1.PodScheduled}}}
	lease := &coordinationv1.Lease{UID: "a", Spec: coordinationv1.LeaseSpec{HolderIdentity: new("a"), RenewTime: &metav1.MicroTime{}}}
	renewed := lease.DeepCopy()
	renewed.Spec.RenewTime.Time = time.Unix(1, 0)
	for _, c := range []struct {
		name      string
		live, obj runtime.Object
	}{{"create pod", &corev1.Pod{}, pod.DeepCopy()}, {"pod status", pod, running}, {"renew lease", lease, renewed}} {
		m := fieldmanager.Manager{Version: versionOf(c.obj, "")}
		if err := m.Update(nil, c.live, "first"); err != nil {
			b.Fatal(err)
		}
		for way, update := range map[string]func(fieldmanager.Manager, runtime.Object, runtime.Object, string) error{
			"direct": fieldmanager.Manager.Update, "library": fieldmanager.UpdateByLibrary,
		} {
			b.Run(c.name+"/"+way, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					fieldmanager.Entries{}.SetIn(c.obj)
					if err := update(m, c.live, c.obj, "first"); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
