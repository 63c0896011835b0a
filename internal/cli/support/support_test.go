package support

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest/fake"
)

func TestRedact(t *testing.T) {
	r := &redactor{}
	r.add(`hunter2 "quoted"&more`, "first-line\nsecond-line", "first-line-and-more", "true")
	for text, want := range map[string]string{
		`err="bad hunter2 \"quoted\"&more"`:                             `err="bad [redacted]"`,
		"?p=hunter2+%22quoted%22%26more":                                "?p=[redacted]",
		"second-line, first-line-and-more":                              "[redacted], [redacted]",
		"Zmlyc3QtbGluZS1hbmQtbW9yZQ==":                                  "[redacted]",
		"pull https://me:p@ss@example.com/v2 failed":                    "pull https://[redacted]@example.com/v2 failed",
		"Authorization: Bearer 0123456789abcdefgh":                      "Authorization: Bearer [redacted]",
		"eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJtZSJ9.c2ln end":                "[redacted] end",
		`DB_PASSWORD=abc&x=1 token="a b" token_file=/f`:                 "DB_PASSWORD=[redacted]&x=1 token=[redacted] token_file=/f",
		"a -----BEGIN EC PRIVATE KEY-----\nMHcC":                        "a [redacted]",
		"skiff." + strings.Repeat("a", 64) + ".abcdef.0123456789abcdef": "skiff." + strings.Repeat("a", 64) + ".abcdef.[redacted]",
		"ready=true secret/tls was not found":                           "ready=true secret/tls was not found",
	} {
		if got := r.redact(text); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestRedactOverlaps(t *testing.T) {
	r := &redactor{}
	r.add("password", "eyJhbGci", "known VI", "VICTIM-SECRET")
	const text = "password=hunter2 eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJtZSJ9.c2ln known VICTIM-SECRET."
	if got, want := r.redact(text), "[redacted]=[redacted] [redacted] [redacted]."; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRedactGivesUpSafely(t *testing.T) {
	r := &redactor{}
	for i := range 1000 {
		r.add(strings.Repeat("a", minSecret+i) + "b")
	}
	r.add("a-password")
	text := "one a-password\n" + strings.Repeat("a", 100_000) + " a-password\ntwo a-password"
	if got, want := r.redact(text), "one [redacted]\n[redacted]\ntwo [redacted]"; got != want {
		t.Errorf("got %.100q, want %q", got, want)
	}
}

func TestTail(t *testing.T) {
	var end tail
	for range 3 * maxFile / 1000 {
		_, _ = end.Write([]byte("begin " + strings.Repeat("x", 993) + "\n"))
	}
	if got := end.bytes(); len(got) > maxFile || len(got) < maxFile-1000 || !bytes.HasPrefix(got, []byte("begin ")) {
		t.Errorf("%d bytes: %.20s", len(got), got)
	}
}

func TestWriteObject(t *testing.T) {
	for in, want := range map[string]string{
		`{"metadata": {"name": "p", "annotations": {"a": "x"}}, "spec": {"containers": [{"name": "c", "args": ["x"]}], "new": "x"},
		  "status": {"containerStatuses": [{"lastState": {"terminated": {"exitCode": 1, "message": "x"}}, "state": {"waiting": {"reason": "PostStartHookError", "message": "x"}}}]}}`: `{"metadata":{"name":"p"},"spec":{"containers":[{"name":"c"}]},` +
			`"status":{"containerStatuses":[{"lastState":{"terminated":{"exitCode":1}},"state":{"waiting":{"reason":"PostStartHookError"}}}]}}`,
		`{"reason": "Unhealthy", "message": "x"}`:      `{"reason":"Unhealthy"}`,
		`{"reason": "Failed", "message": "not found"}`: `{"message":"not found","reason":"Failed"}`,
	} {
		var o map[string]any
		var got strings.Builder
		if err := json.Unmarshal([]byte(in), &o); err != nil {
			t.Fatal(err)
		}
		if err := writeObject(&got, ownSieve(t), o, commonFields+" reason message spec.containers.name"); err != nil || got.String() != want+"\n" {
			t.Errorf("%s%v\nwant %s", got.String(), err, want)
		}
	}
}

// TestManySecrets checks that a tenant's Secrets neither take all memory, nor keep those of others from being found.
func TestManySecrets(t *testing.T) {
	secret := func(namespace, value string) corev1.Secret {
		return corev1.Secret{Namespace: namespace, Data: map[string][]byte{"key": []byte(value)}}
	}
	flood := slices.Repeat([]corev1.Secret{secret("flood", strings.Repeat("12345678\n", maxSecret/9))}, 200)
	list, _ := json.Marshal(corev1.SecretList{Items: append(flood, secret("victim", "a-password"))})
	api := &fake.RESTClient{NegotiatedSerializer: scheme.Codecs, Resp: &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(list))}}
	r := &redactor{}
	err := learnSecrets(t.Context(), api, r)
	if fmt.Sprint(err) != "there are too many in flood" || r.size > namespaceBudget*11/10 || r.redact("a-password") != Redacted {
		t.Errorf("%v, %d bytes, %s", err, r.size, r.redact("a-password"))
	}
}
