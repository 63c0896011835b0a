package registry

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes/scheme"
)

// TestResourceVersionMerges checks for all API types that appending a resourceVersion to an
// encoded object sets it in the decoded object, and changes nothing else. Lists and watches rely
// on this.
func TestResourceVersionMerges(t *testing.T) {
	checked := 0
	for gvk, typ := range scheme.Scheme.AllKnownTypes() {
		if strings.HasSuffix(gvk.Kind, "List") || gvk.Version == "__internal" {
			continue
		}
		obj, ok := reflect.New(typ).Interface().(Object)
		if !ok {
			continue
		}
		if _, ok := obj.(Protobuf); !ok {
			continue
		}
		checked++
		obj.SetName("name")
		obj.SetNamespace("namespace")
		obj.SetLabels(map[string]string{"a": "1", "b": "2"})
		obj.SetUID("uid")
		obj.SetResourceVersion("99")
		value, err := protoCodec{}.encode(t.Context(), obj)
		if err != nil {
			t.Fatalf("%s: %v", gvk, err)
		}
		if obj.GetResourceVersion() != "99" {
			t.Fatalf("%s: encoding changed the object", gvk)
		}
		extended := AppendResourceVersion(append([]byte(nil), value...), 1234567)
		if len(extended) != len(value)+ResourceVersionSize(1234567) {
			t.Fatalf("%s: size of the appended version is wrong", gvk)
		}
		got := reflect.New(typ).Interface().(Object)
		if err := got.(Protobuf).Unmarshal(extended); err != nil {
			t.Fatalf("%s: %v", gvk, err)
		}
		if got.GetResourceVersion() != "1234567" {
			t.Errorf("%s: resourceVersion is %q", gvk, got.GetResourceVersion())
		}
		got.SetResourceVersion("99")
		if !equality.Semantic.DeepEqual(got, obj) {
			t.Errorf("%s: got %v, want %v", gvk, got, obj)
		}
		checkMetadata(t, gvk.String(), value)
	}
	if checked < 100 {
		t.Fatalf("only %d types were checked", checked)
	}
}

func checkMetadata(t *testing.T, kind string, value []byte) {
	t.Helper()
	l, err := protoCodec{}.labels(value)
	if err != nil {
		t.Fatalf("%s: %v", kind, err)
	}
	if l.Get("a") != "1" || l.Get("b") != "2" || l.Has("c") {
		t.Errorf("%s: labels a=%q b=%q", kind, l.Get("a"), l.Get("b"))
	}
	var m metav1.ObjectMeta
	if err := (protoCodec{}).metadata(value, &m); err != nil || m.Name != "name" || m.UID != "uid" {
		t.Errorf("%s: metadata %v: %v", kind, m, err)
	}
}

// TestListsHaveItemsInField2 checks for all lists that metadata is field 1 and items are field
// 2. The code that copies lists relies on this.
func TestListsHaveItemsInField2(t *testing.T) {
	checked := 0
	for gvk, typ := range scheme.Scheme.AllKnownTypes() {
		if !strings.HasSuffix(gvk.Kind, "List") || gvk.Version == "__internal" {
			continue
		}
		items, ok := typ.FieldByName("Items")
		if !ok {
			continue
		}
		meta, _ := typ.FieldByName("ListMeta")
		checked++
		if tag := items.Tag.Get("protobuf"); !strings.HasPrefix(tag, "bytes,2,rep") {
			t.Errorf("%s: items are %q", gvk, tag)
		}
		if tag := meta.Tag.Get("protobuf"); !strings.HasPrefix(tag, "bytes,1,") {
			t.Errorf("%s: metadata is %q", gvk, tag)
		}
	}
	if checked < 80 {
		t.Fatalf("only %d lists were checked", checked)
	}
}

func TestMalformedProtobuf(t *testing.T) {
	for _, b := range []string{"\x0a", "\x0a\x05ab", "\x0b", "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff", "\x09abc", "\x08\xff"} {
		if m, err := MetadataBytes([]byte(b)); err == nil {
			t.Errorf("%q: metadata %q", b, m)
		}
	}
	if l := wireLabels("\x5a\x7f"); l.Has("x") {
		t.Error("found a label in malformed protobuf")
	}
}

func TestSelectorOnStoredLabels(t *testing.T) {
	sel, err := labels.Parse("a in (1,2),!c,b!=3")
	if err != nil {
		t.Fatal(err)
	}
	obj := reflect.New(scheme.Scheme.AllKnownTypes()[scheme.Scheme.PrioritizedVersionsForGroup("")[0].WithKind("Pod")]).Interface().(Object)
	for _, tt := range []struct {
		labels map[string]string
		want   bool
	}{
		{map[string]string{"a": "1"}, true},
		{map[string]string{"a": "1", "b": "3"}, false},
		{map[string]string{"a": "2", "c": ""}, false},
		{nil, false},
	} {
		obj.SetLabels(tt.labels)
		value, err := protoCodec{}.encode(t.Context(), obj)
		if err != nil {
			t.Fatal(err)
		}
		l, err := protoCodec{}.labels(value)
		if err != nil || sel.Matches(l) != tt.want {
			t.Errorf("%v: %v %v", tt.labels, sel.Matches(l), err)
		}
		if set := l.(wireLabels).set(); sel.Matches(set) != tt.want || len(set) != len(tt.labels) {
			t.Errorf("%v as a map: %v", tt.labels, set)
		}
	}
}

// TestConsumeField compares consumeField with protowire, for all first two bytes of a field.
func TestConsumeField(t *testing.T) {
	for _, size := range []int{2, 3, 129, 300} {
		b := make([]byte, size)
		for head := range 1 << 16 {
			b[0], b[1] = byte(head>>8), byte(head)
			number, body, n := consumeField(b)
			wantNumber, typ, wantN := protowire.ConsumeField(b)
			var wantBody []byte
			if _, _, tag := protowire.ConsumeTag(b); wantN > 0 && typ == protowire.BytesType {
				wantBody, _ = protowire.ConsumeBytes(b[tag:])
			}
			if number != wantNumber || n != wantN || !bytes.Equal(body, wantBody) || (body == nil) != (wantBody == nil) {
				t.Fatalf("%x of %d bytes: got %d, %x, %d, want %d, %x, %d", b[:2], size, number, body, n, wantNumber, wantBody, wantN)
			}
		}
	}
}
