package packed

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// pods returns the pods of a Job, of kubectl run and of two Deployments, as a server had them.
func pods(t testing.TB) []corev1.Pod {
	var list corev1.PodList
	text, err := os.ReadFile("testdata/pods.json")
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	if err != nil || len(list.Items) == 0 {
		t.Fatalf("%d pods, %v", len(list.Items), err)
	}
	return list.Items
}

func encode(pod corev1.Pod) []byte {
	value, _ := pod.Marshal() // never fails
	return value
}

func TestPods(t *testing.T) {
	for _, pod := range pods(t) {
		value := encode(pod)
		pod.ManagedFields = nil
		p, ok := Append(nil, value)
		if !ok || !bytes.Equal(Value(p).Lean(), encode(pod)) {
			t.Fatalf("%s: packed %v, or its lean form is not the pod without managed fields", pod.Name, ok)
		}
		t.Logf("%s: %d bytes, %d packed, %d without managed fields", pod.Name, len(value), len(p), pod.Size())
		if ratio := float64(len(p)) / float64(pod.Size()); ratio > 1.3 {
			t.Errorf("%s takes %.2f times its size without managed fields, the budget is 1.3", pod.Name, ratio)
		}
	}
}

func TestDictionaryNeverChanges(t *testing.T) {
	if sum := fmt.Sprintf("%.8x", sha256.Sum256([]byte(phrases))); sum != "2b29b9ad454a561b" {
		t.Errorf("the dictionary has the hash %s: existing state files would be misread", sum)
	}
}

func TestNotPacked(t *testing.T) {
	large := pods(t)[0]
	large.ManagedFields[0].Manager = strings.Repeat("x", maxFields)
	for name, value := range map[string]string{
		"empty":                     "",
		"JSON":                      `{"metadata":{"managedFields":[]}}`,
		"encrypted":                 "\x00\x0a\x04\x8a\x01\x01x",
		"without managed fields":    "\x0a\x03\x0a\x01x",
		"with a field after them":   "\x0a\x07\x8a\x01\x01x\x0a\x01x",
		"with a padded length":      "\x0a\x84\x00\x8a\x01\x01x",
		"cut short":                 "\x0a\x09\x8a\x01\x01x",
		"cut short in the metadata": "\x0a\x04\x8a\x01\x09x",
		"with large managed fields": string(encode(large)),
	} {
		if p, ok := Append([]byte("head"), []byte(value)); ok || string(p) != "head" {
			t.Errorf("a value that is %s became %q", name, p)
		}
	}
}

// FuzzRoundTrip checks that any value comes back, and that damage is reported by ErrDamaged alone.
func FuzzRoundTrip(f *testing.F) {
	for _, pod := range pods(f) {
		p, _ := Append(nil, encode(pod))
		f.Add(encode(pod))
		f.Add(p[:len(p)-1])
	}
	f.Add([]byte("\x0a\x03\x8a\x01\x00"))
	f.Fuzz(func(t *testing.T, value []byte) {
		if p, ok := Append([]byte("head"), value); ok {
			v := Value(p[len("head"):])
			if got := v.AppendTo([]byte("head")); string(got) != "head"+string(value) || v.Len() != len(value) {
				t.Fatalf("got %q with the length %d", got, v.Len())
			}
		}
		defer func() {
			if r := recover(); r != nil && r != ErrDamaged { //nolint:errorlint // a panic's value
				panic(r)
			}
		}()
		Value(value).AppendTo(nil)
	})
}
